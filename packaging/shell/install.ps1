# Installs `agentcoord` @version@ for the current user on Windows:
#
#     irm @repository@/releases/latest/download/install.ps1 | iex
#
# AGENTCOORD_BIN sets the install directory. The default is %LOCALAPPDATA%\Programs\agentcoord.
# AGENTCOORD_DOWNLOADS sets another URL to download the archives from, such as a mirror.

# Everything is in functions, so that a partially downloaded script does nothing.
function Install-AgentCoord {
    $ErrorActionPreference = 'Stop'
    # The progress bar makes Invoke-WebRequest many times slower.
    $ProgressPreference = 'SilentlyContinue'
    $programs = @{
        '@target@' = '@archive@', '@sha256@';
    }
    # Windows on arm64 can run x86-64 binaries.
    $archive, $checksum = $programs['x86_64-pc-windows-gnu']
    $downloads = if ($env:AGENTCOORD_DOWNLOADS) { $env:AGENTCOORD_DOWNLOADS } else { '@downloads@' }
    $bin = if ($env:AGENTCOORD_BIN) { $env:AGENTCOORD_BIN } else { Join-Path $env:LOCALAPPDATA 'Programs/agentcoord' }

    $place = Join-Path ([IO.Path]::GetTempPath()) "agentcoord-$([guid]::NewGuid())"
    New-Item -ItemType Directory -Force $place, $bin | Out-Null
    try {
        $file = Join-Path $place $archive
        Invoke-WebRequest -UseBasicParsing "$downloads/$archive" -OutFile $file
        if ((Get-FileHash -Algorithm SHA256 $file).Hash -ne $checksum) {
            throw "checksum mismatch for $downloads/$archive"
        }
        tar -xzf $file -C $place
        $program = Join-Path $bin 'agentcoord.exe'
        # A running executable can be renamed, but not replaced.
        if (Test-Path $program) { Move-Item -Force $program "$program.old" }
        Move-Item (Join-Path $place 'agentcoord.exe') $program
    } catch {
        throw "agentcoord was not installed: $_"
    } finally {
        Remove-Item -Recurse -Force $place
    }
    "installed $(& $program --version) to $program"

    Add-UserPath $bin
}

# This goes through the registry, because [Environment] would expand the %VARIABLES% in PATH, and store the result as a
# plain string.
function Add-UserPath($directory) {
    $key = [Microsoft.Win32.Registry]::CurrentUser.CreateSubKey('Environment')
    try {
        $path = $key.GetValue('Path', '', [Microsoft.Win32.RegistryValueOptions]::DoNotExpandEnvironmentNames)
        $entries = [Environment]::ExpandEnvironmentVariables($path) -split ';' | ForEach-Object { $_.TrimEnd('\') }
        if ($entries -contains $directory.TrimEnd('\')) { return }

        $kind = [Microsoft.Win32.RegistryValueKind]::ExpandString
        if ($key.GetValueNames() -contains 'Path') { $kind = $key.GetValueKind('Path') }
        $newPath = if ($path) { "$directory;$path" } else { $directory }
        $key.SetValue('Path', [string]$newPath, $kind)
    } finally {
        $key.Close()
    }

    # Removing a variable, even one that isn't set, makes .NET tell running programs to reload the environment.
    [Environment]::SetEnvironmentVariable('AGENTCOORD_INSTALLING', [NullString]::Value, 'User')
    "added $directory to your PATH; open a new terminal to use it"
}

Install-AgentCoord
