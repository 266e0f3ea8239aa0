//! Gives the main thread 8 MiB of stack on Windows, as it has on other systems.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let target = |part: &str| std::env::var(format!("CARGO_CFG_TARGET_{part}")).unwrap_or_default();
    match (target("OS").as_str(), target("ENV").as_str()) {
        ("windows", "gnu") => println!("cargo::rustc-link-arg-bins=-Wl,--stack,8388608"),
        ("windows", _) => println!("cargo::rustc-link-arg-bins=/STACK:8388608"),
        _ => {}
    }
}
