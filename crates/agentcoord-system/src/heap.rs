//! Tunes the memory allocator.

/// Sets the allocator up for a process that soon exits, and whose threads take turns. Call this before starting any.
///
/// By default, glibc maps a heap for each thread, and makes a system call for every page that it grows by. This does
/// nothing with other allocators.
pub fn tune_for_short_process() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    #[allow(unsafe_code, reason = "only libc can tune its allocator")]
    // SAFETY: these calls take no pointers, and only affect where later allocations come from.
    unsafe {
        libc::mallopt(libc::M_ARENA_MAX, 1);
        libc::mallopt(libc::M_TOP_PAD, 1 << 20);
    }
}
