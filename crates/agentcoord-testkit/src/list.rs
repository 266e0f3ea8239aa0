//! The list of conformance cases, and the code that runs them. The build script generates the list from the files in
//! `cases/`.

use std::pin::Pin;

use crate::actor::Scene;
use crate::harness::{Harness, block_on};

/// A conformance case. Its future is boxed, so that it's compiled here rather than in the tests of every backend.
pub type Case = fn(Scene) -> Pin<Box<dyn Future<Output = ()>>>;

/// Declares a module with a [`Case`] for each case in a file.
macro_rules! boxed_cases {
    ($module:ident, $($case:ident,)+) => {
        #[doc(hidden)]
        pub mod $module {
            $(
                pub fn $case(scene: crate::actor::Scene) -> std::pin::Pin<Box<dyn Future<Output = ()>>> {
                    Box::pin(crate::cases::$module::$case(scene))
                }
            )+
        }
    };
}

include!(concat!(env!("OUT_DIR"), "/conformance.rs"));

/// Expands to the tests for one file of cases; see [`conformance!`].
#[doc(hidden)]
#[macro_export]
macro_rules! cases_of {
    ($harness:ty, $module:ident, $($case:ident,)+) => {
        mod $module {
            #[allow(unused_imports, reason = "the harness may be named by a path")]
            use super::*;
            $(
                #[test]
                fn $case() {
                    $crate::list::run_case::<$harness>($crate::list::$module::$case);
                }
            )+
        }
    };
}

/// Runs one case on every variant of a harness.
pub fn run_case<H: Harness>(case: Case) {
    block_on(async {
        for variant in H::variants() {
            case(Scene::new(H::start(&variant).await)).await;
        }
    });
}
