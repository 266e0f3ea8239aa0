//! Notices when a command has stopped working, as a server or a watch mode does once it has started.
//!
//! No list of names covers every way to start a server, and `make app` could be anything. But builds use the CPU and
//! servers mostly wait, so a command only keeps its slot while it's using the CPU.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use agentcoord::internal::process::Running;
use agentcoord_system::processes::cpu_times;
use agentcoord_system::programs;

/// A command that has hardly used the CPU for this long is idle.
const IDLE_PERIOD: Duration = Duration::from_secs(10);

/// How much CPU time a command has to use within that period to count as working. Polling for changes takes less.
const MIN_CPU_TIME: Duration = Duration::from_millis(500);

/// The idle period of a command that has handed its work to a daemon, whose CPU time we can't attribute to it.
const DAEMON_CLIENT_IDLE_PERIOD: Duration = Duration::from_secs(10 * 60);

/// Programs that wait while a daemon does the building.
const DAEMON_CLIENTS: &[&str] = &[
    "bazel",
    "bazelisk",
    "buck2",
    "docker-buildx",
    "mill",
    "mvnd",
    "sbtn",
    "sccache",
];

/// Programs that wait for a daemon only if they're given one of [`BUILD_SUBCOMMANDS`].
const DAEMON_CLIENTS_FOR_BUILDS: &[&str] = &["docker", "dotnet", "nix", "podman"];
const BUILD_SUBCOMMANDS: &[&str] = &["build", "publish", "test"];

/// Gradle's client is a `java` process with this argument.
const GRADLE_CLIENT_ARGUMENT: &str = "-Dorg.gradle.appname=";

/// What a command's processes had done at one moment.
pub(super) struct Sample {
    at: Instant,
    /// By process id.
    cpu_times: HashMap<u32, Duration>,
    waits_for_daemon: bool,
}

impl Sample {
    pub(super) fn take(processes: &[&Running]) -> Self {
        let pids: Vec<u32> = processes.iter().map(|process| process.pid).collect();

        Self {
            at: Instant::now(),
            cpu_times: cpu_times(&pids),
            waits_for_daemon: processes.iter().any(|process| is_daemon_client(&process.command)),
        }
    }
}

/// The time since a command was last found to be working or idle.
struct Period {
    started_at: Instant,
    cpu_time: Duration,
}

impl Period {
    fn new(started_at: Instant) -> Self {
        Self {
            started_at,
            cpu_time: Duration::ZERO,
        }
    }
}

/// Follows a command's use of the CPU.
#[derive(Default)]
pub(super) struct IdleDetector {
    /// Each process's CPU time in the previous sample, by process id.
    previous: HashMap<u32, Duration>,
    /// The current period. The first one starts with the first sample.
    period: Option<Period>,
    is_idle: bool,
}

impl IdleDetector {
    pub(super) fn is_idle(&self) -> bool {
        self.is_idle
    }

    /// Takes the next sample into account. The command counts as working as soon as it has used [`MIN_CPU_TIME`], and
    /// as idle once a whole idle period has passed without that. Either result starts a new period.
    pub(super) fn record(&mut self, sample: Sample) {
        let period = self.period.get_or_insert(Period::new(sample.at));
        for (pid, total) in &sample.cpu_times {
            let earlier_total = self.previous.get(pid).copied().unwrap_or_default();
            period.cpu_time += total.saturating_sub(earlier_total);
        }

        // A daemon's client gets the longer period only while it counts as working. Once it's idle, the little CPU time
        // that it uses would otherwise add up over that period and look like work.
        let idle_period = if sample.waits_for_daemon && !self.is_idle {
            DAEMON_CLIENT_IDLE_PERIOD
        } else {
            IDLE_PERIOD
        };

        // If the system hides the command's CPU time, assume that it's working.
        if period.cpu_time >= MIN_CPU_TIME || sample.cpu_times.is_empty() {
            self.is_idle = false;
            *period = Period::new(sample.at);
        } else if sample.at.duration_since(period.started_at) >= idle_period {
            self.is_idle = true;
            *period = Period::new(sample.at);
        }

        self.previous = sample.cpu_times;
    }
}

fn is_daemon_client(command_line: &[String]) -> bool {
    let Some((program, arguments)) = command_line.split_first() else {
        return false;
    };
    let program = programs::name(program);

    if DAEMON_CLIENTS.contains(&program.as_str()) {
        return true;
    }
    if arguments
        .iter()
        .any(|argument| argument.starts_with(GRADLE_CLIENT_ARGUMENT))
    {
        return true;
    }

    let is_build_subcommand = |argument: &String| BUILD_SUBCOMMANDS.contains(&argument.as_str());
    DAEMON_CLIENTS_FOR_BUILDS.contains(&program.as_str()) && arguments.iter().any(is_build_subcommand)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Samples a command once a second. Each phase is a number of seconds, and the milliseconds of CPU time used in
    /// each of them. Returns whether the command is idle at the end of each phase.
    fn simulate(phases: &[(u64, u64)], waits_for_daemon: bool) -> Vec<bool> {
        let mut detector = IdleDetector::default();
        let mut at = Instant::now();
        let mut total = Duration::ZERO;

        let run_phase = |&(seconds, cpu_ms): &(u64, u64)| {
            for _ in 0..seconds {
                at += Duration::from_secs(1);
                total += Duration::from_millis(cpu_ms);
                detector.record(Sample {
                    at,
                    cpu_times: HashMap::from([(7, total)]),
                    waits_for_daemon,
                });
            }
            detector.is_idle()
        };
        phases.iter().map(run_phase).collect()
    }

    #[test]
    fn watch_mode_is_idle_between_its_builds() {
        let phases = [(30, 900), (11, 10), (3_600, 10), (1, 900), (11, 0)];

        assert_eq!(simulate(&phases, false), [false, true, true, false, true]);
    }

    #[test]
    fn build_that_pauses_or_gets_little_of_a_busy_machine_is_not_idle() {
        assert_eq!(simulate(&[(1, 900), (9, 0), (600, 100)], false), [false; 3]);
    }

    #[test]
    fn client_of_a_daemon_may_wait_much_longer() {
        assert_eq!(simulate(&[(590, 0), (20, 0)], true), [false, true]);
    }

    #[test]
    fn clients_of_build_daemons_are_recognized() {
        for (line, expected) in [
            ("/usr/bin/docker build .", true),
            ("docker compose up", false),
            ("java -Dorg.gradle.appname=gradlew -jar gradle-wrapper.jar test", true),
            ("java -jar server.jar", false),
        ] {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            assert_eq!(is_daemon_client(&words), expected, "{line}");
        }
    }
}
