//! A measurement's child process: this benchmark again, or another project's queue.

use std::ffi::OsStr;
use std::io::{BufRead, BufReader, Lines, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use crate::Outcome;

/// A process that answers each line on its stdin with a line. It is killed on drop.
pub(crate) struct Process {
    child: Child,
    orders: ChildStdin,
    answers: Lines<BufReader<ChildStdout>>,
}

impl Process {
    /// Starts this program with other arguments, and waits until it is ready.
    pub(crate) fn of<const N: usize>(words: [&OsStr; N]) -> Outcome<Self> {
        Self::start(Command::new(std::env::current_exe()?).args(words))
    }

    /// Starts a program, and waits until it is ready: its first line says so.
    pub(crate) fn start(command: &mut Command) -> Outcome<Self> {
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let orders = child.stdin.take().ok_or("no stdin")?;
        let answers = BufReader::new(child.stdout.take().ok_or("no stdout")?).lines();
        let mut process = Self { child, orders, answers };
        process.answer()?;
        Ok(process)
    }

    /// Tells the process to do something with a number of tasks.
    pub(crate) fn order(&mut self, verb: &str, tasks: usize) -> Outcome<()> {
        Ok(writeln!(self.orders, "{verb} {tasks}")?)
    }

    /// Gives an order, and waits until it's done.
    pub(crate) fn ask(&mut self, verb: &str, tasks: usize) -> Outcome<()> {
        self.order(verb, tasks)?;
        self.answer().map(drop)
    }

    /// Waits for the next line.
    pub(crate) fn answer(&mut self) -> Outcome<String> {
        Ok(self.answers.next().ok_or("a child process exited too early")??)
    }

    /// Tells a [worker](crate::tasks::work_on_order) to close its session, and waits until it has exited.
    pub(crate) fn finish(mut self) -> Outcome<()> {
        writeln!(self.orders)?;
        let status = self.child.wait()?;
        if !status.success() {
            return Err(format!("a child process failed: {status}").into());
        }
        Ok(())
    }

    pub(crate) fn kill(&mut self) {
        // This fails only when the process has already exited.
        drop(self.child.kill());
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
        drop(self.child.wait());
    }
}
