<#
.SYNOPSIS
Backs this device up with restic. It finds its settings beside itself, so the directory can be anywhere.

.DESCRIPTION
  backup.ps1 install [--recovery-key FILE]   create the repository and a scheduled task; needs an administrator
  backup.ps1 uninstall                       remove the task; the password stays
  backup.ps1 init                            create the repository, without a schedule
  backup.ps1                                 back up now, then apply the retention
  backup.ps1 add-recovery-key [FILE]         add a second password, and print it or save it in FILE
  backup.ps1 snapshots                       list the backups
  backup.ps1 restore DIRECTORY [SNAPSHOT]    restore the latest backup, or another one, below DIRECTORY
  backup.ps1 restic ARGUMENT...              run restic with this repository

The password is that of RESTIC_PASSWORD or RESTIC_PASSWORD_FILE, or else the file "password".
init and install need such a password only for a repository that exists. They add a key for the device's own one.
Exit codes: 0 success, 1 failure, 2 wrong usage, 3 the backup lacks some files, 75 another backup is running.
#>
$ErrorActionPreference = 'Stop'
$kit = $PSScriptRoot
$onWindows = [Environment]::OSVersion.Platform -eq 'Win32NT'
# The retention applies only to snapshots with this tag, and not to imported or manual ones.
$tag = 'bursar-kit'
$periods = 'daily', 'weekly', 'monthly', 'yearly'

function Say($text) { [Console]::Error.WriteLine($text) }
function Fail($text) { Say "error: $text"; exit 1 }
function InKit($name) { [IO.Path]::Combine($kit, $name) }
function Exists($path) { Test-Path -LiteralPath $path }
function FullPath($path) { $ExecutionContext.SessionState.Path.GetUnresolvedProviderPathFromPSPath($path) }

# No file is run as code.
function Value($file, $key) {
    $found = @([IO.File]::ReadAllLines((InKit $file)) | Where-Object { $_ -match "^\s*$key\s*=" })
    if ($found.Count -eq 0) { Fail "$key is missing in $(InKit $file)" }
    $found[-1].Split('=', 2)[1].Trim()
}

# A misspelt key must not leave a shorter retention in force.
function Read-Retention($file) {
    $valid = '^\s*(#.*|(name|schedule)\s*=.*|(time-limit-seconds|keep-(daily|weekly|monthly|yearly))\s*=\s*\d{1,9}\s*)?$'
    foreach ($line in [IO.File]::ReadAllLines((InKit $file))) {
        if ($line -notmatch $valid) { Fail "cannot read `"$line`" in $(InKit $file): the key is unknown, or its value is no whole number" }
    }
    $retention = @{}
    foreach ($period in $periods) { $retention[$period] = [int](Value $file "keep-$period") }
    $retention
}

function Test-KeepsAll($retention) { -not ($retention.Values | Where-Object { $_ -gt 0 }) }

function Find-Restic {
    if (Exists (InKit 'restic.exe')) { return InKit 'restic.exe' }
    $found = Get-Command restic -CommandType Application -ErrorAction SilentlyContinue | Select-Object -First 1
    if (-not $found) { Fail 'restic is not installed. Install it, or put restic.exe beside this script' }
    $found.Source
}

# Its exit code is in $LASTEXITCODE. Windows PowerShell would take its messages for errors of the script.
function Invoke-Restic {
    $ErrorActionPreference = 'Continue'
    $env:RESTIC_REPOSITORY = Value 'bursar.env' 'RESTIC_REPOSITORY'
    $env:RESTIC_REPOSITORY_FILE = $null
    $hasOwnPassword = -not (Test-GivenPassword) -and (Exists (InKit 'password'))
    $password = if ($hasOwnPassword) { @('--password-file', (InKit 'password')) } else { @() }
    try { & (Find-Restic) --cacert (InKit 'ca.crt') @password @args } finally { $env:RESTIC_REPOSITORY = $null }
}

function Test-GivenPassword { [bool]"$env:RESTIC_PASSWORD$env:RESTIC_PASSWORD_FILE" }
function Test-Password { (Test-GivenPassword) -or (Exists (InKit 'password')) }

function New-Password {
    $bytes = New-Object byte[] 24
    [Security.Cryptography.RandomNumberGenerator]::Create().GetBytes($bytes)
    -join ($bytes | ForEach-Object { $_.ToString('x2') })
}

function Save-Secret($path, $text) {
    $file = [IO.File]::Create("$path.new")
    try {
        if (-not $onWindows) { chmod 600 "$path.new" }
        $bytes = [Text.Encoding]::UTF8.GetBytes("$text`n")
        $file.Write($bytes, 0, $bytes.Length)
        $file.Flush($true)
    } finally { $file.Close() }
    Move-Item -LiteralPath "$path.new" -Destination $path -Force
}

function Test-Administrator {
    $identity = [Security.Principal.WindowsIdentity]::GetCurrent()
    (New-Object Security.Principal.WindowsPrincipal $identity).IsInRole([Security.Principal.WindowsBuiltInRole]::Administrator)
}

function Invoke-WithPasswordFile($file, $action) {
    $given = $env:RESTIC_PASSWORD, $env:RESTIC_PASSWORD_FILE
    $env:RESTIC_PASSWORD, $env:RESTIC_PASSWORD_FILE = $null, $file
    try { & $action } finally { $env:RESTIC_PASSWORD, $env:RESTIC_PASSWORD_FILE = $given }
}

function Test-Repository { Invoke-Restic cat config *>$null; $LASTEXITCODE -eq 0 }

function New-Repository {
    Invoke-Restic init >$null
    if ($LASTEXITCODE -ne 0) { Fail 'cannot open or create the repository, see above. If it exists already, the password is wrong. Set RESTIC_PASSWORD_FILE to the file of its recovery key, or RESTIC_PASSWORD to its password, and try again' }
    Say 'created the repository'
}

# Makes the password in a file open the repository. That file is never replaced, and a given password is never stored.
# A backup does not call this: a missing repository must be an error there, and no new start.
function Initialize-Repository($file) {
    if (-not (Exists $file)) { Save-Secret $file (New-Password) }
    if (Invoke-WithPasswordFile $file { Test-Repository }) { return }
    if (-not (Test-GivenPassword)) { Invoke-WithPasswordFile $file { New-Repository }; return }
    if (-not (Test-Repository)) { New-Repository }
    Invoke-Restic key add --new-password-file $file >$null
    if ($LASTEXITCODE -ne 0) { Fail 'cannot add a key for this device' }
    Say "added a key for this device, whose password is in $file"
}

# restic would report success, also for the folder of a missing disk.
function Test-HasFiles($path) {
    (Exists $path) -and (-not [IO.Directory]::Exists($path) -or [IO.Directory]::GetFileSystemEntries($path).Count -gt 0)
}

# Of a link or a junction, restic saves only the link.
function Get-PathAndTargets($path) {
    $path
    $item = Get-Item -LiteralPath $path.TrimEnd('/') -Force -ErrorAction SilentlyContinue
    if ($item.LinkType -in 'SymbolicLink', 'Junction') {
        Get-PathAndTargets ([IO.Path]::GetFullPath([IO.Path]::Combine([IO.Path]::GetDirectoryName($item.FullName), @($item.Target)[0])))
    }
}

function Start-Backup {
    if (-not (Test-Password)) { Fail 'there is no password. Run backup.ps1 init. If the repository exists already, first set RESTIC_PASSWORD to its password or its recovery key' }
    $retention = Read-Retention 'settings.txt'
    $keep = @($periods | Where-Object { $retention[$_] -gt 0 } | ForEach-Object { "--keep-$_=$($retention[$_])" })
    # The lock ends with this process, so a crash leaves none behind.
    try { $lock = [IO.File]::Open((InKit 'lock'), 'OpenOrCreate', 'ReadWrite', 'None') } catch [IO.IOException] { Say 'another backup is running'; exit 75 }
    try {
        $listed = @([IO.File]::ReadAllLines((InKit 'paths.txt')) | Where-Object { $_ -and -not $_.StartsWith('#') })
        $missing = @($listed | Where-Object { -not (Test-HasFiles $_) })
        $missing | ForEach-Object { Say "warning: $_ does not exist, or is empty" }
        $paths = @($listed | Where-Object { $_ -notin $missing } | ForEach-Object { Get-PathAndTargets $_ })
        if ($paths.Count -eq 0) { Fail "none of the paths in $(InKit 'paths.txt') has files" }
        $coverage = if ($missing) { 'paths-missing' } else { 'all-paths' }
        # As arguments, Windows PowerShell would damage paths that end with a backslash.
        [IO.File]::WriteAllLines((InKit 'paths.current'), [string[]]$paths)
        $options = @('--tag', $tag, '--tag', $coverage, '--exclude-caches', '--files-from-verbatim', (InKit 'paths.current'))
        if (Exists (InKit 'excludes.txt')) { $options += '--exclude-file', (InKit 'excludes.txt') }
        # A shadow copy (VSS) includes the files that are open.
        if ($onWindows -and (Test-Administrator)) { $options += '--use-fs-snapshot' }

        Invoke-Restic unlock >$null
        if ($LASTEXITCODE -ne 0) { Fail 'cannot open the repository, see above. If the server has refused it, an operator sees the cause with: bursar device show. If the password is wrong, set RESTIC_PASSWORD to the recovery key, and run backup.ps1 init' }
        Invoke-Restic backup @options
        if ($LASTEXITCODE -notin 0, 3) { Fail 'the backup has failed' }
        if ($LASTEXITCODE -eq 3 -or $missing) { Say 'warning: the backup lacks some files, so all older ones are kept'; exit 3 }
        if ($keep.Count -eq 0) { return }
        Invoke-Restic forget --quiet --prune --tag $tag --keep-within 2d @keep
        if ($LASTEXITCODE -ne 0) { Fail 'the backup is complete, but old ones could not be removed' }
    } finally { $lock.Close() }
}

function Add-RecoveryKey($file) {
    $path = if ($file) { FullPath $file } else { InKit 'recovery-key.new' }
    if ($file -and (Exists $path)) { Fail "$path exists already. Choose another file" }
    $key = New-Password
    Save-Secret $path $key
    Invoke-Restic key add --user recovery --new-password-file $path >$null
    $hasFailed = $LASTEXITCODE -ne 0
    if ($hasFailed -or -not $file) { Remove-Item -LiteralPath $path }
    if ($hasFailed) { Fail 'cannot add the recovery key' }
    if ($file) { Say "saved the recovery key in $path" } else { $key }
    Say 'The recovery key opens all backups. Keep it away from this device: Bursar does not have it.'
}

function Get-TaskName {
    if (-not $onWindows) { Fail 'this script schedules backups only on Windows. Use backup.sh' }
    if (-not (Test-Administrator)) { Fail 'only an administrator can change the schedule. Start PowerShell as one' }
    $name = Value 'settings.txt' 'name'
    if ($name -cnotmatch '^[a-z0-9-]+$') { Fail "name in $(InKit 'settings.txt') is damaged" }
    "bursar-backup-$name"
}

# A later kit never backs up less, or keeps less, than the installation that it replaces.
function Copy-Kit($target) {
    function InTarget($name) { [IO.Path]::Combine($target, $name) }
    $retention = Read-Retention 'settings.txt'
    $paths = [IO.File]::ReadAllLines((InKit 'paths.txt'))
    if (Exists (InTarget 'settings.txt')) {
        $installed = Read-Retention (InTarget 'settings.txt')
        $keepsAll = (Test-KeepsAll $retention) -or (Test-KeepsAll $installed)
        foreach ($period in $periods) { $retention[$period] = if ($keepsAll) { 0 } else { [Math]::Max($retention[$period], $installed[$period]) } }
        $paths = [IO.File]::ReadAllLines((InTarget 'paths.txt')) + $paths | Select-Object -Unique
        Say "note: the earlier paths and the longer retention stay. To reduce them, edit paths.txt and settings.txt in $target"
    }
    $others = @([IO.File]::ReadAllLines((InKit 'settings.txt')) -notmatch '^\s*keep-')
    [IO.File]::WriteAllLines((InTarget 'paths.txt'), [string[]]$paths)
    [IO.File]::WriteAllLines((InTarget 'settings.txt'), [string[]]($others + ($periods | ForEach-Object { "keep-$_ = $($retention[$_])" })))
    Copy-Item -LiteralPath (Find-Restic) -Destination (InTarget 'restic.exe') -Force
    $files = @('backup.ps1', 'bursar.env', 'ca.crt')
    if ((Exists (InKit 'excludes.txt')) -and -not (Exists (InTarget 'excludes.txt'))) { $files += 'excludes.txt' }
    foreach ($file in $files) { Copy-Item -LiteralPath (InKit $file) -Destination $target -Force }
}

function Install-Kit($recoveryFile) {
    $task = Get-TaskName
    $now = Get-Date
    $trigger = switch (Value 'settings.txt' 'schedule') {
        'hourly' { New-ScheduledTaskTrigger -Once -At $now -RepetitionInterval (New-TimeSpan -Hours 1) -RandomDelay (New-TimeSpan -Minutes 10) }
        'daily' { New-ScheduledTaskTrigger -Daily -At $now.Date -RandomDelay (New-TimeSpan -Hours 1) }
        'weekly' { New-ScheduledTaskTrigger -Weekly -DaysOfWeek Monday -At $now.Date -RandomDelay (New-TimeSpan -Hours 1) }
        default { Fail 'this directory has no schedule. Create one with: bursar credential add DEVICE --schedule daily --path PATH --out DIRECTORY' }
    }
    # The task runs as SYSTEM, so no user may change its files. Unlike ProgramData, this folder lets none of them create one first.
    $target = [IO.Path]::Combine($env:ProgramFiles, $task)
    [IO.Directory]::CreateDirectory($target) >$null
    icacls $target /inheritance:r /grant:r '*S-1-5-18:(OI)(CI)F' '*S-1-5-32-544:(OI)(CI)F' >$null
    if ($LASTEXITCODE -ne 0) { Fail "cannot make $target private" }
    $password = [IO.Path]::Combine($target, 'password')
    if (-not (Exists $password) -and (Exists (InKit 'password'))) { Copy-Item -LiteralPath (InKit 'password') -Destination $password }
    # An earlier installation stays as it is until the new credential has worked.
    Initialize-Repository $password
    if ($kit -ne $target) { Copy-Kit $target }
    $script:kit = $target
    $env:RESTIC_PASSWORD, $env:RESTIC_PASSWORD_FILE = $null, $null
    if ($recoveryFile) {
        Add-RecoveryKey $recoveryFile
    } elseif (@(Invoke-Restic list keys).Count -le 1) {
        Say "warning: the password exists only on this device. Get a second one with: & '$(InKit 'backup.ps1')' add-recovery-key"
    }

    $shell = [IO.Path]::Combine($env:SystemRoot, 'System32\WindowsPowerShell\v1.0\powershell.exe')
    $action = New-ScheduledTaskAction -Execute $shell -Argument "-NoProfile -NonInteractive -ExecutionPolicy Bypass -File `"$(InKit 'backup.ps1')`""
    $settings = New-ScheduledTaskSettingsSet -StartWhenAvailable -AllowStartIfOnBatteries -DontStopIfGoingOnBatteries -MultipleInstances IgnoreNew `
        -ExecutionTimeLimit (New-TimeSpan -Seconds ([int](Value 'settings.txt' 'time-limit-seconds')))
    Register-ScheduledTask -TaskName $task -Action $action -Trigger $trigger -Settings $settings -User 'SYSTEM' -RunLevel Highest -Force >$null
    Start-ScheduledTask -TaskName $task
    Say "installed in $kit. The first backup starts now; its result: Get-ScheduledTaskInfo $task"
}

function Get-Newest { (Invoke-Restic snapshots --json @args | Out-String | ConvertFrom-Json | ForEach-Object { $_ } | Select-Object -Last 1).short_id }

function Restore-Backup($directory, $snapshot) {
    $target = FullPath $directory
    # restic would overwrite newer files without a question.
    if ((Exists $target) -and (Get-ChildItem -LiteralPath $target -Force)) { Fail "$target is not empty. Choose a new directory" }
    if (-not (Test-Password)) { Fail 'there is no password. Set RESTIC_PASSWORD_FILE to the file of the recovery key, or set RESTIC_PASSWORD' }
    # After a disk has failed, the newest backup lacks exactly the files that are wanted.
    $complete = if (-not $snapshot) { Get-Newest --tag "$tag,all-paths" }
    if ($complete -and $complete -ne (Get-Newest)) {
        Invoke-Restic snapshots --latest 1
        Fail "the newest snapshot does not have all paths; $complete is the last one that has. Name a snapshot after the directory"
    }
    Invoke-Restic restore $(if ($snapshot) { $snapshot } else { 'latest' }) --target $target.TrimEnd('\')
    exit $LASTEXITCODE
}

$command = if ($args.Count -eq 0) { 'backup' } else { $args[0] }
$operands = @($args | Select-Object -Skip 1)
switch -Regex ("${command}:$($operands.Count)") {
    '^backup:0$' { Start-Backup }
    '^init:0$' { Initialize-Repository (InKit 'password') }
    '^install:[02]$' { if ($operands -and $operands[0] -ne '--recovery-key') { Fail "unknown option $($operands[0])" }; Install-Kit $operands[1] }
    '^uninstall:0$' { Unregister-ScheduledTask -TaskName (Get-TaskName) -Confirm:$false; Say 'removed the task. Its folder stays, because it has the password' }
    '^add-recovery-key:[01]$' { Add-RecoveryKey $operands[0] }
    '^snapshots:0$' { Invoke-Restic snapshots; exit $LASTEXITCODE }
    '^restore:[12]$' { Restore-Backup $operands[0] $operands[1] }
    '^restic:' { Invoke-Restic @operands; exit $LASTEXITCODE }
    default { Say 'error: wrong command or arguments'; Say ((Get-Help $PSCommandPath).Description | Out-String); exit 2 }
}
exit 0
