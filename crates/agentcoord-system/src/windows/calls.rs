//! The system calls that have no safe wrapper in the standard library or another crate.
#![allow(unsafe_code, reason = "every argument outlives the call that it is passed to")]

use std::fs::File;
use std::io::{Error, Result};
use std::os::windows::ffi::OsStrExt;
use std::os::windows::io::{AsRawHandle, FromRawHandle, OwnedHandle};
use std::path::Path;
use std::ptr::{null, null_mut, without_provenance_mut};
use std::time::Duration;

use windows_sys::Wdk::System::Threading::{NtQueryInformationProcess, ProcessBasicInformation};
use windows_sys::Win32::Foundation::{
    FALSE, FILETIME, HANDLE, HANDLE_FLAG_INHERIT, SetHandleInformation, WAIT_OBJECT_0,
};
use windows_sys::Win32::Storage::FileSystem::{
    BY_HANDLE_FILE_INFORMATION, FILE_STANDARD_INFO, FileStandardInfo, GetDiskFreeSpaceExW, GetDriveTypeW,
    GetFileInformationByHandle, GetFileInformationByHandleEx, LockFileEx, UnlockFileEx,
};
use windows_sys::Win32::System::Console::{CTRL_BREAK_EVENT, GenerateConsoleCtrlEvent};
use windows_sys::Win32::System::IO::OVERLAPPED;
use windows_sys::Win32::System::JobObjects::{
    AssignProcessToJobObject, CreateJobObjectW, JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE,
    JOBOBJECT_EXTENDED_LIMIT_INFORMATION, JobObjectExtendedLimitInformation, SetInformationJobObject,
    TerminateJobObject,
};
use windows_sys::Win32::System::SystemInformation::GetTickCount64;
use windows_sys::Win32::System::Threading::{
    GetProcessTimes, INFINITE, OpenProcess, PROCESS_BASIC_INFORMATION, PROCESS_SET_QUOTA, PROCESS_TERMINATE,
    TerminateProcess, WaitForSingleObject,
};
use windows_sys::core::BOOL;

/// The byte that locks cover. It's far beyond the end of any file, because other programs can't read or write a locked
/// range.
const LOCK_OFFSET_HIGH: u32 = 0x4000_0000;

/// Returns the last OS error if the call failed.
fn check_success(result: BOOL) -> Result<()> {
    if result == FALSE {
        Err(Error::last_os_error())
    } else {
        Ok(())
    }
}

fn overlapped() -> OVERLAPPED {
    let mut overlapped = OVERLAPPED::default();
    overlapped.Anonymous.Anonymous.OffsetHigh = LOCK_OFFSET_HIGH;
    overlapped
}

pub(super) fn lock(file: &File, flags: u32) -> Result<()> {
    // SAFETY: the file is open and the call is synchronous, so nothing uses the `OVERLAPPED` afterwards.
    check_success(unsafe { LockFileEx(file.as_raw_handle(), flags, 0, 1, 0, &mut overlapped()) })
}

pub(super) fn unlock(file: &File) -> Result<()> {
    // SAFETY: as for `lock`.
    check_success(unsafe { UnlockFileEx(file.as_raw_handle(), 0, 1, 0, &mut overlapped()) })
}

/// Returns the information that identifies a file.
pub(super) fn file_information(file: &File) -> Result<BY_HANDLE_FILE_INFORMATION> {
    let mut found = BY_HANDLE_FILE_INFORMATION::default();
    // SAFETY: the file is open, and the call writes into `found`.
    check_success(unsafe { GetFileInformationByHandle(file.as_raw_handle(), &mut found) })?;
    Ok(found)
}

/// Returns whether a file is deleted, or will be when the last program closes it.
pub(super) fn is_deleted(file: &File) -> Result<bool> {
    let mut found = FILE_STANDARD_INFO::default();
    let size = u32::try_from(size_of_val(&found)).unwrap_or_default();
    // SAFETY: the file is open, and the call writes no more than the size of `found`.
    check_success(unsafe {
        GetFileInformationByHandleEx(file.as_raw_handle(), FileStandardInfo, (&raw mut found).cast(), size)
    })?;
    Ok(found.DeletePending != 0 || found.NumberOfLinks == 0)
}

/// Returns the time since boot, including time spent asleep.
pub(super) fn uptime() -> Duration {
    // SAFETY: the call has no preconditions.
    Duration::from_millis(unsafe { GetTickCount64() })
}

/// Encodes a path as NUL-terminated UTF-16.
fn to_wide(path: &Path) -> Vec<u16> {
    path.as_os_str().encode_wide().chain([0]).collect()
}

pub(super) fn free_space(directory: &Path) -> Result<u64> {
    let mut free = 0;
    // SAFETY: the path is NUL-terminated, and the call writes into `free`.
    check_success(unsafe { GetDiskFreeSpaceExW(to_wide(directory).as_ptr(), &mut free, null_mut(), null_mut()) })?;
    Ok(free)
}

/// Returns the type of the drive with this root directory.
pub(super) fn drive_type(root: &Path) -> u32 {
    // SAFETY: the path is NUL-terminated.
    unsafe { GetDriveTypeW(to_wide(root).as_ptr()) }
}

/// Takes ownership of a handle that a call has just returned.
///
/// # Safety
/// Nothing else may close it.
unsafe fn own_handle(handle: HANDLE) -> Result<OwnedHandle> {
    // SAFETY: the caller guarantees that nothing else closes the handle.
    if handle.is_null() {
        Err(Error::last_os_error())
    } else {
        Ok(unsafe { OwnedHandle::from_raw_handle(handle) })
    }
}

pub(super) fn open_process(pid: u32, rights: u32) -> Result<OwnedHandle> {
    // SAFETY: the call takes no pointers, and its handle is new.
    unsafe { own_handle(OpenProcess(rights, FALSE, pid)) }
}

/// Returns a process's start time, in units of 100 ns since 1601.
pub(super) fn start_time(process: &OwnedHandle) -> Result<u64> {
    let [mut start, mut end, mut kernel, mut user] = [FILETIME::default(); 4];
    // SAFETY: the process is open, and the call writes into the four times.
    check_success(unsafe { GetProcessTimes(process.as_raw_handle(), &mut start, &mut end, &mut kernel, &mut user) })?;
    Ok(u64::from(start.dwHighDateTime) << 32 | u64::from(start.dwLowDateTime))
}

/// Returns the PID that a process's creator had.
pub(super) fn parent_pid(process: &OwnedHandle) -> Option<u32> {
    let mut found = PROCESS_BASIC_INFORMATION::default();
    let size = u32::try_from(size_of_val(&found)).ok()?;
    let buffer = (&raw mut found).cast();

    // SAFETY: the process is open, and the call writes no more than the size of `found`.
    let status = unsafe {
        NtQueryInformationProcess(
            process.as_raw_handle(),
            ProcessBasicInformation,
            buffer,
            size,
            null_mut(),
        )
    };
    // A negative status means that the call failed.
    u32::try_from(found.InheritedFromUniqueProcessId)
        .ok()
        .filter(|_| status >= 0)
}

/// Waits up to `timeout` for a process to exit. Returns whether it did.
#[must_use]
pub fn ends_within(process: &OwnedHandle, timeout: Duration) -> bool {
    let timeout = u32::try_from(timeout.as_millis()).unwrap_or(INFINITE);
    // SAFETY: the process is open.
    unsafe { WaitForSingleObject(process.as_raw_handle(), timeout) == WAIT_OBJECT_0 }
}

/// Kills a process immediately.
pub(super) fn terminate(pid: u32, code: u32) -> Result<()> {
    let process = open_process(pid, PROCESS_TERMINATE)?;
    // SAFETY: the process is open.
    check_success(unsafe { TerminateProcess(process.as_raw_handle(), code) })
}

/// Puts a process into a new job, which will also include every process it starts.
pub(super) fn create_job(pid: u32) -> Result<OwnedHandle> {
    let process = open_process(pid, PROCESS_SET_QUOTA | PROCESS_TERMINATE)?;
    // SAFETY: a job needs neither attributes nor a name, and its handle is new.
    let job = unsafe { own_handle(CreateJobObjectW(null(), null())) }?;
    // SAFETY: both are open.
    check_success(unsafe { AssignProcessToJobObject(job.as_raw_handle(), process.as_raw_handle()) })?;
    Ok(job)
}

/// Has Windows kill a job's processes when its handle is closed, which also happens if this process dies.
pub(super) fn kill_on_close(job: OwnedHandle) -> Result<OwnedHandle> {
    let mut limits = JOBOBJECT_EXTENDED_LIMIT_INFORMATION::default();
    limits.BasicLimitInformation.LimitFlags = JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE;
    let class = JobObjectExtendedLimitInformation;
    let size = size_of_val(&limits) as u32;

    // SAFETY: the job is open, and `limits` is the structure for this class.
    check_success(unsafe { SetInformationJobObject(job.as_raw_handle(), class, (&raw const limits).cast(), size) })?;
    Ok(job)
}

pub(super) fn terminate_job(job: &OwnedHandle, code: u32) -> Result<()> {
    // SAFETY: the job is open.
    check_success(unsafe { TerminateJobObject(job.as_raw_handle(), code) })
}

/// Prevents child processes from inheriting the handle with this value.
pub(super) fn disable_inheritance(handle: usize) {
    // SAFETY: the call only changes this flag, and fails if the value isn't a handle.
    let _ = unsafe { SetHandleInformation(without_provenance_mut(handle), HANDLE_FLAG_INHERIT, 0) };
}

/// Sends Ctrl-Break to a process group on the same console.
pub(super) fn send_ctrl_break(group: u32) -> Result<()> {
    // SAFETY: the call takes no pointers.
    check_success(unsafe { GenerateConsoleCtrlEvent(CTRL_BREAK_EVENT, group) })
}
