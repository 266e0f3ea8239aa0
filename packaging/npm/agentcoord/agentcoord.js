#!/usr/bin/env node
// Runs the native binary, which npm installs as part of this platform's package.
//
// npm only warns when Node is too old, so this file avoids `??` and `node:` imports, which would crash there.

const { spawn } = require("child_process");
const { constants } = require("os");

const platform = `@agentcoord/${process.platform}-${process.arch}`;

function fail(reason) {
  console.error(`error: could not start agentcoord: ${reason}`);
  process.exit(1);
}

let program;
try {
  program = require.resolve(`${platform}/agentcoord${process.platform === "win32" ? ".exe" : ""}`);
} catch {
  fail(`${platform} isn't installed; either optional dependencies were skipped, or this platform isn't supported`);
}

const child = spawn(program, process.argv.slice(2), { stdio: "inherit" });
child.on("error", (error) => fail(error.message));
child.on("exit", (code, signal) => process.exit(signal ? 128 + constants.signals[signal] : code));

// The terminal sends SIGINT to both processes. Other signals reach only this one.
process.on("SIGINT", () => {});
for (const signal of ["SIGHUP", "SIGTERM"]) {
  process.on(signal, () => child.kill(signal));
}
