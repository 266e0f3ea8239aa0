//! Sets the binary's linker options.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let target = |part: &str| std::env::var(format!("CARGO_CFG_TARGET_{part}")).unwrap_or_default();
    let is_unoptimized = std::env::var("OPT_LEVEL").is_ok_and(|level| level == "0");

    match (target("OS").as_str(), target("ENV").as_str()) {
        // The main thread gets 8 MiB of stack, as it does on other systems.
        ("windows", "gnu") => println!("cargo::rustc-link-arg-bins=-Wl,--stack,8388608"),
        ("windows", _) => println!("cargo::rustc-link-arg-bins=/STACK:8388608"),
        // An unoptimized binary spends a quarter of a short command relocating itself, and the tests run thousands.
        ("linux", "gnu") if is_unoptimized && !target("FEATURE").contains("crt-static") => {
            println!("cargo::rustc-link-arg-bins=-no-pie");
        }
        _ => {}
    }
}
