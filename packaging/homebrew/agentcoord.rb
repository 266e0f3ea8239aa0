class Agentcoord < Formula
  desc "File locks, tasks and a merge queue for AI agents that share a code base"
  homepage "@repository@"
  version "@version@"
  license "@license@"

  archives = {
    "@target@" => ["@archive@", "@sha256@"],
  }
  cpu = Hardware::CPU.arm? ? "aarch64" : "x86_64"
  system = OS.mac? ? "apple-darwin" : "unknown-linux-musl"
  archive, checksum = archives.fetch("#{cpu}-#{system}")
  url "@downloads@/#{archive}"
  sha256 checksum

  def install
    bin.install "agentcoord"
    doc.install "THIRD-PARTY-NOTICES.txt"
  end

  test do
    assert_match version.to_s, shell_output("#{bin}/agentcoord --version")
  end
end
