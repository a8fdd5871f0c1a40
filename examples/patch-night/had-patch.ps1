#Requires -Version 5.1

<#
.SYNOPSIS
Installs the security and critical updates of Windows, and reboots this node when the cluster can do without it.
Without updates, it does nothing. Run it from the Task Scheduler as SYSTEM. This example is untested on Windows.
.PARAMETER Install
Install the downloaded updates immediately. hactl uses this parameter after it has drained the node.
#>
param([switch] $Install)
$ErrorActionPreference = 'Stop'

# Other categories are left out. For example, the daily definitions of Defender would cause a reboot in every run.
$securityUpdates = '0fa1201d-4330-4fa8-8ae9-b877473b6441'
$criticalUpdates = 'e6cf1350-c01b-414d-a61f-263d14d133b4'
$criteria = ($securityUpdates, $criticalUpdates |
    ForEach-Object { "(IsInstalled=0 and IsHidden=0 and CategoryIDs contains '$_')" }) -join ' or '

function Assert-Success($Step, $Result) {
    # See OperationResultCode in the Windows Update Agent API.
    if ($Result.ResultCode -ne 2) { throw "The $Step failed with result code $($Result.ResultCode)." }
}

# During the turn, the search uses the earlier result, so that an update server that is down does not fail the turn.
$session = New-Object -ComObject Microsoft.Update.Session
$searcher = $session.CreateUpdateSearcher()
$searcher.Online = -not $Install
$search = $searcher.Search($criteria)
Assert-Success 'search' $search
if ($search.Updates.Count -eq 0) {
    'No updates are available.'
    exit 0
}

if ($Install) {
    $installer = $session.CreateUpdateInstaller()
    $installer.Updates = $search.Updates
    Assert-Success 'installation' $installer.Install()
    exit 0
}

# The updates are downloaded first, which keeps the turn short.
$downloader = $session.CreateUpdateDownloader()
$downloader.Updates = $search.Updates
Assert-Success 'download' $downloader.Download()

# A task can have the path from before had was installed. Change this directory if you installed from the zip file.
$env:PATH += [IO.Path]::PathSeparator + "$env:ProgramFiles\had"

# The owner waits in case the standby needs longer for its downloads. Windows finishes updates during the reboot.
hactl node patch --reboot --owner-delay 30m --start-within 4h --ready-within 1h '--' `
    powershell -NoProfile -NonInteractive -ExecutionPolicy Bypass -File $PSCommandPath -Install
exit $LASTEXITCODE
