//! Predicts which files a shell command or patch will write, and whether it's a heavy build.
