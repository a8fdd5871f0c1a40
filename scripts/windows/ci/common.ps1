# Functions for the scripts that .github/workflows/windows.yml runs. The scripts change the network, the services and
# the security settings of the machine, so run them only on a machine that you discard afterward.
# They must work in Windows PowerShell 5.1, and run from the root of the repository.

$ErrorActionPreference = 'Stop'
$ProgressPreference = 'SilentlyContinue' # The progress bar makes downloads many times slower.

$dist = Join-Path $PWD 'dist'
$results = (New-Item -ItemType Directory -Force 'results').FullName
$failedChecks = New-Object System.Collections.Generic.List[string]

$nodeAddress = '198.18.0.1'
$vip = '198.18.0.100'
$unusedAddress = '198.18.0.250'

# Invoke-Check runs one check and records its result. The script continues after a failure, so that one run of the
# workflow finds as many problems as possible.
function Invoke-Check([string] $CheckName, [scriptblock] $CheckBody) {
    try {
        & $CheckBody | Out-Host
        $line = "ok      $CheckName"
    } catch {
        $failedChecks.Add($CheckName)
        $line = "FAILED  ${CheckName}: $_"
    }
    Write-Host $line
    Add-Content "$results\checks.txt" $line
}

function Assert-AllChecksPassed {
    if ($failedChecks.Count -gt 0) { throw "These checks failed: $($failedChecks -join '; ')" }
    $global:LASTEXITCODE = 0 # GitHub Actions uses the exit code of the last program as the result of the step.
}

# Invoke-Program returns the output of a program, and throws an error if its exit code is not 0.
function Invoke-Program([string] $Program, [string[]] $Arguments) {
    $null = Get-Command $Program
    $ErrorActionPreference = 'Continue' # With 'Stop', PowerShell 5.1 would abort at the first line on stderr.
    $output = & $Program @Arguments 2>&1 | ForEach-Object { "$_" }
    if ($LASTEXITCODE -ne 0) { throw "$Program $Arguments failed with exit code ${LASTEXITCODE}: $($output -join "`n")" }
    $output
}

function Wait-Until([scriptblock] $Condition, [int] $Seconds = 120) {
    $clock = [Diagnostics.Stopwatch]::StartNew()
    while (-not (& $Condition)) {
        if ($clock.Elapsed.TotalSeconds -gt $Seconds) { throw "Still false after $Seconds seconds: $Condition" }
        Start-Sleep -Milliseconds 100
    }
    "True after $($clock.ElapsedMilliseconds) ms: $Condition"
}

# Add-NodeAddress gives an interface a second network for the tests, and waits for duplicate address detection.
function Add-NodeAddress([int] $InterfaceIndex) {
    $null = Invoke-Program netsh 'interface', 'ipv4', 'add', 'address', $InterfaceIndex, $nodeAddress, '255.255.255.0'
    $null = Wait-Until { Get-NetIPAddress $nodeAddress -AddressState Preferred -ErrorAction Ignore }
}

# New-TestInterface creates an interface that is not connected to any network, and returns its name. The tests never
# change the addresses of the machine's own network card.
function New-TestInterface {
    $null = New-VMSwitch 'had-test' -SwitchType Internal
    $adapter = Get-NetAdapter 'vEthernet (had-test)'
    Add-NodeAddress $adapter.ifIndex
    $adapter.Name
}

# Expand-Programs unpacks had.exe and hactl.exe from the zip package, and adds them to the path.
function Expand-Programs {
    Expand-Archive "$dist\had-2.0.1-windows-amd64.zip" $env:ProgramFiles
    $env:Path += ";$env:ProgramFiles\had-2.0.1-windows-amd64"
}

# Invoke-Selftest runs had selftest, saves its JSON report and returns it. It throws an error if a check has failed.
function Invoke-Selftest([string[]] $Options = @()) {
    $json = had selftest --output json @Options "$unusedAddress/24" | Out-String
    $code = $LASTEXITCODE
    Set-Content "$results\selftest.json" $json
    Write-Host $json
    if ($code -ne 0) { throw "had selftest failed with exit code $code. See selftest.json." }
    $report = $json | ConvertFrom-Json
    $links = $report.checks | Where-Object id -eq 'links-refused'
    if ($links.result -ne 'passed') { throw "The link check did not run: $($links.detail)" }
    $report
}

# New-SingleNodeCluster starts a cluster with the group "web", which consists of $Resources and the virtual IP.
function New-SingleNodeCluster([string] $Resources = '') {
    $file = "$results\cluster.toml"
    [IO.File]::WriteAllText($file, @"
name = "ci"

[[group]]
name = "web"

$Resources

[[group.resource]]
name = "vip"
type = "address"
address = "$vip/24"
"@)
    Invoke-Program hactl 'init', '--cluster', 'ci', '--name', 'n1', '--address', $nodeAddress
    Invoke-Program had 'install', '--now'
    Invoke-Program hactl 'config', 'apply', $file, '--wait', '--yes'
}

# Save-Diagnostics writes the history of the cluster and the log of the agent to the results directory.
function Save-Diagnostics {
    Invoke-Check 'the history and the event log can be read' {
        Invoke-Program hactl 'events', '--since', '0', '--long' | Set-Content "$results\events.txt"
        Get-WinEvent -FilterHashtable @{ LogName = 'Application'; ProviderName = 'had' } |
            Format-List TimeCreated, Id, Message | Out-File "$results\event-log.txt" -Width 300
    }
}
