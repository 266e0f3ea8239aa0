//! The calls for which neither the standard library nor another one has a safe form.
#![allow(unsafe_code, reason = "each call gets only values that live until it returns")]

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
use windows_sys::Win32::System::JobObjects::{AssignProcessToJobObject, CreateJobObjectW, TerminateJobObject};
use windows_sys::Win32::System::SystemInformation::GetTickCount64;
use windows_sys::Win32::System::Threading::{
    GetProcessTimes, INFINITE, OpenProcess, PROCESS_BASIC_INFORMATION, PROCESS_SET_QUOTA, PROCESS_TERMINATE,
    TerminateProcess, WaitForSingleObject,
};
use windows_sys::core::BOOL;

/// The byte that locks cover, far behind the end of every file: other programs cannot read or write what is locked.
const LOCKED: u32 = 0x4000_0000;

/// Returns the error of the last call if it has failed.
fn checked(done: BOOL) -> Result<()> {
    if done == FALSE {
        Err(Error::last_os_error())
    } else {
        Ok(())
    }
}

fn overlapped() -> OVERLAPPED {
    let mut place = OVERLAPPED::default();
    place.Anonymous.Anonymous.OffsetHigh = LOCKED;
    place
}

pub(super) fn lock(file: &File, flags: u32) -> Result<()> {
    // SAFETY: the file is open, and waits for the lock itself, so nothing uses `place` later.
    checked(unsafe { LockFileEx(file.as_raw_handle(), flags, 0, 1, 0, &mut overlapped()) })
}

pub(super) fn unlock(file: &File) -> Result<()> {
    // SAFETY: as for `lock`.
    checked(unsafe { UnlockFileEx(file.as_raw_handle(), 0, 1, 0, &mut overlapped()) })
}

/// Returns what tells a file apart.
pub(super) fn information(file: &File) -> Result<BY_HANDLE_FILE_INFORMATION> {
    let mut found = BY_HANDLE_FILE_INFORMATION::default();
    // SAFETY: the file is open, and the call writes into `found`.
    checked(unsafe { GetFileInformationByHandle(file.as_raw_handle(), &mut found) })?;
    Ok(found)
}

/// Returns whether a file is deleted, or will be when the last program closes it.
pub(super) fn is_deleted(file: &File) -> Result<bool> {
    let mut found = FILE_STANDARD_INFO::default();
    let size = u32::try_from(size_of_val(&found)).unwrap_or_default();
    // SAFETY: the file is open, and the call writes as many bytes into `found` as that has.
    checked(unsafe {
        GetFileInformationByHandleEx(file.as_raw_handle(), FileStandardInfo, (&raw mut found).cast(), size)
    })?;
    Ok(found.DeletePending || found.NumberOfLinks == 0)
}

/// Returns the time since the boot, including the time in which the machine slept.
pub(super) fn uptime() -> Duration {
    // SAFETY: it needs nothing.
    Duration::from_millis(unsafe { GetTickCount64() })
}

/// Returns a text as Windows reads it.
fn wide(path: &Path) -> Vec<u16> {
    path.as_os_str().encode_wide().chain([0]).collect()
}

pub(super) fn free_space(directory: &Path) -> Result<u64> {
    let mut free = 0;
    // SAFETY: the path ends with a zero, and the call writes into `free`.
    checked(unsafe { GetDiskFreeSpaceExW(wide(directory).as_ptr(), &mut free, null_mut(), null_mut()) })?;
    Ok(free)
}

/// Returns the kind of a drive, which is named by its root.
pub(super) fn drive_type(root: &Path) -> u32 {
    // SAFETY: the path ends with a zero.
    unsafe { GetDriveTypeW(wide(root).as_ptr()) }
}

/// Takes over a handle that a call has just returned.
///
/// # Safety
/// Nothing else may close it.
unsafe fn owned(handle: HANDLE) -> Result<OwnedHandle> {
    // SAFETY: the caller has promised it.
    if handle.is_null() {
        Err(Error::last_os_error())
    } else {
        Ok(unsafe { OwnedHandle::from_raw_handle(handle) })
    }
}

pub(super) fn open_process(pid: u32, rights: u32) -> Result<OwnedHandle> {
    // SAFETY: the call takes no pointers, and its handle is new.
    unsafe { owned(OpenProcess(rights, FALSE, pid)) }
}

/// Returns the start of a process, in 100 ns since 1601.
pub(super) fn started(process: &OwnedHandle) -> Result<u64> {
    let [mut start, mut end, mut kernel, mut user] = [FILETIME::default(); 4];
    // SAFETY: the process is open, and the call writes into the four times.
    checked(unsafe { GetProcessTimes(process.as_raw_handle(), &mut start, &mut end, &mut kernel, &mut user) })?;
    Ok(u64::from(start.dwHighDateTime) << 32 | u64::from(start.dwLowDateTime))
}

/// Returns the number that the creator of a process had.
pub(super) fn creator(process: &OwnedHandle) -> Option<u32> {
    let mut found = PROCESS_BASIC_INFORMATION::default();
    let (size, into) = (u32::try_from(size_of_val(&found)).ok()?, (&raw mut found).cast());
    // SAFETY: the process is open, and the call writes as many bytes into `found` as that has.
    let status =
        unsafe { NtQueryInformationProcess(process.as_raw_handle(), ProcessBasicInformation, into, size, null_mut()) };
    u32::try_from(found.InheritedFromUniqueProcessId)
        .ok()
        .filter(|_| status >= 0)
}

/// Waits for the end of a process, at most for some time. Returns whether it has ended.
#[must_use]
pub fn ends_within(process: &OwnedHandle, most: Duration) -> bool {
    let most = u32::try_from(most.as_millis()).unwrap_or(INFINITE);
    // SAFETY: the process is open.
    unsafe { WaitForSingleObject(process.as_raw_handle(), most) == WAIT_OBJECT_0 }
}

/// Ends a process at once.
pub(super) fn terminate(pid: u32, code: u32) -> Result<()> {
    let process = open_process(pid, PROCESS_TERMINATE)?;
    // SAFETY: the process is open.
    checked(unsafe { TerminateProcess(process.as_raw_handle(), code) })
}

/// Puts a process into a new job, to which all processes that it starts belong too.
pub(super) fn job_of(pid: u32) -> Result<OwnedHandle> {
    let process = open_process(pid, PROCESS_SET_QUOTA | PROCESS_TERMINATE)?;
    // SAFETY: a job needs neither attributes nor a name, and its handle is new.
    let job = unsafe { owned(CreateJobObjectW(null(), null())) }?;
    // SAFETY: both are open.
    checked(unsafe { AssignProcessToJobObject(job.as_raw_handle(), process.as_raw_handle()) })?;
    Ok(job)
}

pub(super) fn terminate_job(job: &OwnedHandle, code: u32) -> Result<()> {
    // SAFETY: the job is open.
    checked(unsafe { TerminateJobObject(job.as_raw_handle(), code) })
}

/// Keeps the handle with a number from the processes that this one starts.
pub(super) fn keep_from_children(handle: usize) {
    // SAFETY: the call changes only this flag, and fails for a number that is no handle.
    let _ = unsafe { SetHandleInformation(without_provenance_mut(handle), HANDLE_FLAG_INHERIT, 0) };
}

/// Presses Ctrl-Break for a group of processes that has the same console.
pub(super) fn press_break(group: u32) -> Result<()> {
    // SAFETY: the call takes no pointers.
    checked(unsafe { GenerateConsoleCtrlEvent(CTRL_BREAK_EVENT, group) })
}
