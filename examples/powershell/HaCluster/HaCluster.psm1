# The module HaCluster: the commands of hactl as PowerShell functions. They return objects.
# Written by `go test ./cmd/hactl -rewrite` from the table of commands: do not edit it.

# Invoke-Hactl runs hactl with the options that were given, and returns its answer as objects. The exit code is in
# $LASTEXITCODE.
function Invoke-Hactl([string[]] $Command, [System.Collections.IDictionary] $Given, [hashtable] $Options) {
    $words = @($Command)
    foreach ($name in $Options.Keys) {
        if (-not $Given.ContainsKey($name)) { continue }
        $value = $Given[$name]
        if ($value -is [System.Management.Automation.SwitchParameter]) {
            if ($value) { $words += $Options[$name] }
        } else {
            $words += "$($Options[$name])=$value"
        }
    }
    # With 'Stop' PowerShell 5.1 ends at the first line on stderr.
    $lines = @(& { $ErrorActionPreference = 'Continue'; & hactl --output json @words 2>&1 })
    $text = ($lines | Where-Object { $_ -is [string] }) -join [Environment]::NewLine
    # Some commands print several documents. Each begins in the first column.
    foreach ($document in $text -split '(?m)^(?=[\[{])' | Where-Object { $_.Trim() }) {
        $answer = $document | ConvertFrom-Json
        $answer
    }
    $refused = $false
    foreach ($line in $lines | Where-Object { $_ -isnot [string] } | ForEach-Object { "$_" }) {
        if ($line.StartsWith('{"error":')) {
            $refused, $refusal = $true, ($line | ConvertFrom-Json).error
            Write-Error "$($refusal.message). $($refusal.hint)" -TargetObject $refusal
        } else {
            Write-Verbose $line
        }
    }
    if (-not $refused -and -not $text.Trim() -and $LASTEXITCODE -ne 0) {
        Write-Error "hactl $words ended with exit code $LASTEXITCODE. $lines"
    }
}

function Get-HaCluster {
    <#
    .SYNOPSIS
    the whole cluster on one screen; exit code 0 healthy, 1 degraded, 2 down
    .PARAMETER All
    every group, where there are more than a screen holds
    #>
    [CmdletBinding()]
    param(
        [switch] $All,
        [string] $Timeout
    )
    process {
        $command = @('status')
        Invoke-Hactl $command $PSBoundParameters @{
            All = '--all'
            Timeout = '--timeout'
        }
    }
}

function Test-HaCluster {
    <#
    .SYNOPSIS
    check the living cluster, change nothing; exit code 0 ok, 1 warnings, 2 faults
    #>
    [CmdletBinding()]
    param(
        [string] $Timeout
    )
    process {
        $command = @('validate')
        Invoke-Hactl $command $PSBoundParameters @{
            Timeout = '--timeout'
        }
    }
}

function Get-HaGroup {
    <#
    .SYNOPSIS
    all groups
    #>
    [CmdletBinding()]
    param(
        [string] $Timeout
    )
    process {
        $command = @('group', 'list')
        Invoke-Hactl $command $PSBoundParameters @{
            Timeout = '--timeout'
        }
    }
}

function Show-HaGroup {
    <#
    .SYNOPSIS
    all about one group
    #>
    [CmdletBinding()]
    param(
        [Parameter(Mandatory, Position = 0, ValueFromPipeline, ValueFromPipelineByPropertyName)]
        [Alias('Name')] [string] $Group,
        [string] $Timeout
    )
    process {
        $command = @('group', 'show') + $Group
        Invoke-Hactl $command $PSBoundParameters @{
            Timeout = '--timeout'
        }
    }
}

function Move-HaGroup {
    <#
    .SYNOPSIS
    Move a group to another node
    .PARAMETER To
    Move the group to NODE (default: the best standby)
    .PARAMETER At
    Schedule the switchover for TIME, such as 02:00
    .PARAMETER PinUntil
    Keep the group on the new node until TIME, unless it fails on that node
    .PARAMETER DrainTimeout
    how long open connections may finish on the old owner (hot standby); 0: they end with the move
    .PARAMETER Force
    Move immediately, even if the standby is not ready. If the group is already stopping, kill the resources that do not
    stop
    .PARAMETER Wait
    follow until it is done (bounded by --timeout, default 2m)
    #>
    [CmdletBinding(SupportsShouldProcess)]
    param(
        [Parameter(Mandatory, Position = 0, ValueFromPipeline, ValueFromPipelineByPropertyName)]
        [Alias('Name')] [string] $Group,
        [string] $To,
        [string] $At,
        [string] $PinUntil,
        [string] $DrainTimeout,
        [switch] $Force,
        [switch] $Wait,
        [string] $Timeout
    )
    process {
        $command = @('group', 'move') + $Group
        if ($WhatIfPreference) { $command += '--dry-run' }
        elseif (-not $PSCmdlet.ShouldProcess("hactl $command")) { return }
        Invoke-Hactl $command $PSBoundParameters @{
            To = '--to'
            At = '--at'
            PinUntil = '--pin-until'
            DrainTimeout = '--drain-timeout'
            Force = '--force'
            Wait = '--wait'
            Timeout = '--timeout'
        }
    }
}

function Undo-HaGroupMove {
    <#
    .SYNOPSIS
    cancel the planned move of a group, and its pin
    #>
    [CmdletBinding(SupportsShouldProcess)]
    param(
        [Parameter(Mandatory, Position = 0, ValueFromPipeline, ValueFromPipelineByPropertyName)]
        [Alias('Name')] [string] $Group,
        [string] $Timeout
    )
    process {
        $command = @('group', 'cancel') + $Group
        if ($WhatIfPreference) { $command += '--dry-run' }
        elseif (-not $PSCmdlet.ShouldProcess("hactl $command")) { return }
        Invoke-Hactl $command $PSBoundParameters @{
            Timeout = '--timeout'
        }
    }
}

function Start-HaGroup {
    <#
    .SYNOPSIS
    bring a group online, and keep it online
    .PARAMETER Yes
    do not ask
    .PARAMETER Wait
    follow until it is done (bounded by --timeout, default 2m)
    #>
    [CmdletBinding(SupportsShouldProcess)]
    param(
        [Parameter(Mandatory, Position = 0, ValueFromPipeline, ValueFromPipelineByPropertyName)]
        [Alias('Name')] [string] $Group,
        [switch] $Yes,
        [switch] $Wait,
        [string] $Timeout
    )
    process {
        $command = @('group', 'online') + $Group
        if ($WhatIfPreference) { $command += '--dry-run' }
        elseif (-not $PSCmdlet.ShouldProcess("hactl $command")) { return }
        Invoke-Hactl $command $PSBoundParameters @{
            Yes = '--yes'
            Wait = '--wait'
            Timeout = '--timeout'
        }
    }
}

function Stop-HaGroup {
    <#
    .SYNOPSIS
    take a group offline; it stays so until online
    .PARAMETER Yes
    do not ask
    .PARAMETER Wait
    follow until it is done (bounded by --timeout, default 2m)
    #>
    [CmdletBinding(SupportsShouldProcess)]
    param(
        [Parameter(Mandatory, Position = 0, ValueFromPipeline, ValueFromPipelineByPropertyName)]
        [Alias('Name')] [string] $Group,
        [switch] $Yes,
        [switch] $Wait,
        [string] $Timeout
    )
    process {
        $command = @('group', 'offline') + $Group
        if ($WhatIfPreference) { $command += '--dry-run' }
        elseif (-not $PSCmdlet.ShouldProcess("hactl $command")) { return }
        Invoke-Hactl $command $PSBoundParameters @{
            Yes = '--yes'
            Wait = '--wait'
            Timeout = '--timeout'
        }
    }
}

function Get-HaNode {
    <#
    .SYNOPSIS
    all nodes
    #>
    [CmdletBinding()]
    param(
        [string] $Timeout
    )
    process {
        $command = @('node', 'list')
        Invoke-Hactl $command $PSBoundParameters @{
            Timeout = '--timeout'
        }
    }
}

function Suspend-HaNode {
    <#
    .SYNOPSIS
    place nothing more on a node; what it owns stays
    .PARAMETER Wait
    follow until it is done (bounded by --timeout, default 2m)
    .PARAMETER DrainTimeout
    how long open connections may finish on the old owner (hot standby); 0: they end with the move
    .PARAMETER To
    the NODE for its groups; those that it cannot take go to another one
    .PARAMETER Force
    at once, also to a standby that is not ready; what no other node can take goes offline
    #>
    [CmdletBinding(SupportsShouldProcess)]
    param(
        [Parameter(Mandatory, Position = 0, ValueFromPipeline, ValueFromPipelineByPropertyName)]
        [Alias('Name')] [string] $Node,
        [switch] $Drain,
        [switch] $Wait,
        [string] $DrainTimeout,
        [string] $To,
        [switch] $Force,
        [string] $Timeout
    )
    process {
        $command = @('node', 'pause') + $Node
        if ($Drain) { $command = @('node', 'drain') + $Node }
        if ($WhatIfPreference) { $command += '--dry-run' }
        elseif (-not $PSCmdlet.ShouldProcess("hactl $command")) { return }
        Invoke-Hactl $command $PSBoundParameters @{
            Wait = '--wait'
            DrainTimeout = '--drain-timeout'
            To = '--to'
            Force = '--force'
            Timeout = '--timeout'
        }
    }
}

function Resume-HaNode {
    <#
    .SYNOPSIS
    let a node own groups again
    .PARAMETER Wait
    follow until it is done (bounded by --timeout, default 2m)
    .PARAMETER DrainTimeout
    how long open connections may finish on the old owner (hot standby); 0: they end with the move
    .PARAMETER Failback
    WHEN groups return that a drain has moved away: immediate (as soon as the node is ready), or policy (as
    auto_failback says)
    #>
    [CmdletBinding(SupportsShouldProcess)]
    param(
        [Parameter(Mandatory, Position = 0, ValueFromPipeline, ValueFromPipelineByPropertyName)]
        [Alias('Name')] [string] $Node,
        [switch] $Wait,
        [string] $DrainTimeout,
        [string] $Failback,
        [string] $Timeout
    )
    process {
        $command = @('node', 'resume') + $Node
        if ($WhatIfPreference) { $command += '--dry-run' }
        elseif (-not $PSCmdlet.ShouldProcess("hactl $command")) { return }
        Invoke-Hactl $command $PSBoundParameters @{
            Wait = '--wait'
            DrainTimeout = '--drain-timeout'
            Failback = '--failback'
            Timeout = '--timeout'
        }
    }
}

function Remove-HaNode {
    <#
    .SYNOPSIS
    take a node out of the cluster for good
    .PARAMETER Force
    also a node that is up, or a lost one that owns a group
    .PARAMETER Yes
    do not ask
    #>
    [CmdletBinding(SupportsShouldProcess)]
    param(
        [Parameter(Mandatory, Position = 0, ValueFromPipeline, ValueFromPipelineByPropertyName)]
        [Alias('Name')] [string] $Node,
        [switch] $Force,
        [switch] $Yes,
        [string] $Timeout
    )
    process {
        $command = @('node', 'remove') + $Node
        if ($WhatIfPreference) { $command += '--dry-run' }
        elseif (-not $PSCmdlet.ShouldProcess("hactl $command")) { return }
        Invoke-Hactl $command $PSBoundParameters @{
            Force = '--force'
            Yes = '--yes'
            Timeout = '--timeout'
        }
    }
}

function Get-HaResource {
    <#
    .SYNOPSIS
    all resources, on each node where they run
    #>
    [CmdletBinding()]
    param(
        [string] $Timeout
    )
    process {
        $command = @('resource', 'list')
        Invoke-Hactl $command $PSBoundParameters @{
            Timeout = '--timeout'
        }
    }
}

function Start-HaResource {
    <#
    .SYNOPSIS
    bring a resource online, also one that was stopped by hand
    .PARAMETER Node
    on this NODE only (default: on every node)
    .PARAMETER Yes
    do not ask
    .PARAMETER Wait
    follow until it is done (bounded by --timeout, default 2m)
    #>
    [CmdletBinding(SupportsShouldProcess)]
    param(
        [Parameter(Mandatory, Position = 0, ValueFromPipeline, ValueFromPipelineByPropertyName)]
        [Alias('Name')] [string] $Resource,
        [Parameter(ValueFromPipelineByPropertyName)] [string] $Node,
        [switch] $Yes,
        [switch] $Wait,
        [string] $Timeout
    )
    process {
        $command = @('resource', 'online') + $Resource
        if ($WhatIfPreference) { $command += '--dry-run' }
        elseif (-not $PSCmdlet.ShouldProcess("hactl $command")) { return }
        Invoke-Hactl $command $PSBoundParameters @{
            Node = '--node'
            Yes = '--yes'
            Wait = '--wait'
            Timeout = '--timeout'
        }
    }
}

function Stop-HaResource {
    <#
    .SYNOPSIS
    take a resource offline; it stays so until online
    .PARAMETER Node
    on this NODE only (default: on every node)
    .PARAMETER Yes
    do not ask
    .PARAMETER Wait
    follow until it is done (bounded by --timeout, default 2m)
    #>
    [CmdletBinding(SupportsShouldProcess)]
    param(
        [Parameter(Mandatory, Position = 0, ValueFromPipeline, ValueFromPipelineByPropertyName)]
        [Alias('Name')] [string] $Resource,
        [Parameter(ValueFromPipelineByPropertyName)] [string] $Node,
        [switch] $Yes,
        [switch] $Wait,
        [string] $Timeout
    )
    process {
        $command = @('resource', 'offline') + $Resource
        if ($WhatIfPreference) { $command += '--dry-run' }
        elseif (-not $PSCmdlet.ShouldProcess("hactl $command")) { return }
        Invoke-Hactl $command $PSBoundParameters @{
            Node = '--node'
            Yes = '--yes'
            Wait = '--wait'
            Timeout = '--timeout'
        }
    }
}

function Enable-HaMaintenance {
    <#
    .SYNOPSIS
    restart and move nothing because of a failure; without a flag: in the whole cluster
    .PARAMETER Node
    what runs on this NODE
    .PARAMETER Group
    this GROUP
    .PARAMETER Resource
    this RESOURCE, or GROUP/RESOURCE
    .PARAMETER For
    it ends automatically after this TIME, for example 2h
    .PARAMETER Reason
    TEXT for others who look at the cluster
    #>
    [CmdletBinding(SupportsShouldProcess)]
    param(
        [string] $Node,
        [string] $Group,
        [string] $Resource,
        [string] $For,
        [string] $Reason,
        [string] $Timeout
    )
    process {
        $command = @('maintenance', 'on')
        if ($WhatIfPreference) { $command += '--dry-run' }
        elseif (-not $PSCmdlet.ShouldProcess("hactl $command")) { return }
        Invoke-Hactl $command $PSBoundParameters @{
            Node = '--node'
            Group = '--group'
            Resource = '--resource'
            For = '--for'
            Reason = '--reason'
            Timeout = '--timeout'
        }
    }
}

function Disable-HaMaintenance {
    <#
    .SYNOPSIS
    go on as always; without a flag: everywhere
    .PARAMETER Node
    what runs on this NODE
    .PARAMETER Group
    this GROUP
    .PARAMETER Resource
    this RESOURCE, or GROUP/RESOURCE
    #>
    [CmdletBinding(SupportsShouldProcess)]
    param(
        [string] $Node,
        [string] $Group,
        [string] $Resource,
        [string] $Timeout
    )
    process {
        $command = @('maintenance', 'off')
        if ($WhatIfPreference) { $command += '--dry-run' }
        elseif (-not $PSCmdlet.ShouldProcess("hactl $command")) { return }
        Invoke-Hactl $command $PSBoundParameters @{
            Node = '--node'
            Group = '--group'
            Resource = '--resource'
            Timeout = '--timeout'
        }
    }
}

function Get-HaReason {
    <#
    .SYNOPSIS
    why a group is where it is, how long clients were not served, and what to do
    .PARAMETER Long
    with what was not chosen, and where the time of the newest move went
    #>
    [CmdletBinding()]
    param(
        [Parameter(Position = 0, ValueFromPipeline, ValueFromPipelineByPropertyName)]
        [Alias('Name')] [string] $Group,
        [switch] $Long,
        [string] $Timeout
    )
    process {
        $command = @('why') + @($Group | Where-Object { $_ })
        Invoke-Hactl $command $PSBoundParameters @{
            Long = '--long'
            Timeout = '--timeout'
        }
    }
}

function Get-HaEvent {
    <#
    .SYNOPSIS
    what happened, and why
    .PARAMETER Last
    only the newest N (default: 20, with --since all)
    .PARAMETER Since
    after event N (0: all), the last 10m, or since [2026-12-21] 02:30
    .PARAMETER Group
    only events of this GROUP
    .PARAMETER Long
    with the evidence, what was not chosen, and what a move took
    #>
    [CmdletBinding()]
    param(
        [string] $Last,
        [string] $Since,
        [string] $Group,
        [switch] $Long,
        [string] $Timeout
    )
    process {
        $command = @('events')
        Invoke-Hactl $command $PSBoundParameters @{
            Last = '--last'
            Since = '--since'
            Group = '--group'
            Long = '--long'
            Timeout = '--timeout'
        }
    }
}

function Get-HaBalancer {
    <#
    .SYNOPSIS
    what each web server does with each member, problems first; exit code 1: there are some
    #>
    [CmdletBinding()]
    param(
        [string] $Timeout
    )
    process {
        $command = @('balancer', 'status')
        Invoke-Hactl $command $PSBoundParameters @{
            Timeout = '--timeout'
        }
    }
}

function Get-HaTiming {
    <#
    .SYNOPSIS
    the times derived from the profile, and the outage after each fault
    .PARAMETER Profile
    fast, lan or standard; no agent is asked (default: what the cluster uses)
    .PARAMETER File
    of this cluster.toml; no agent is asked (default: the one in force)
    .PARAMETER KernelLease
    address or gate, with --profile or --file (default: address)
    .PARAMETER Start
    cold standby: how long your service takes to start
    .PARAMETER Stop
    cold standby: how long it takes to stop
    #>
    [CmdletBinding()]
    param(
        [string] $Profile,
        [string] $File,
        [string] $KernelLease,
        [string] $Start,
        [string] $Stop,
        [string] $Timeout
    )
    process {
        $command = @('timing')
        Invoke-Hactl $command $PSBoundParameters @{
            Profile = '--profile'
            File = '--file'
            KernelLease = '--kernel-lease'
            Start = '--start'
            Stop = '--stop'
            Timeout = '--timeout'
        }
    }
}

function Get-HaDrift {
    <#
    .SYNOPSIS
    Compare the files that must be identical on all nodes
    .PARAMETER Values
    Show each value that differs, not only the file names
    #>
    [CmdletBinding()]
    param(
        [Parameter(Position = 0, ValueFromPipeline, ValueFromPipelineByPropertyName)]
        [Alias('Name')] [string] $File,
        [switch] $Values,
        [string] $Timeout
    )
    process {
        $command = @('config', 'drift') + @($File | Where-Object { $_ })
        Invoke-Hactl $command $PSBoundParameters @{
            Values = '--values'
            Timeout = '--timeout'
        }
    }
}

function Get-HaUpgrade {
    <#
    .SYNOPSIS
    which node is next, by which command; exit code 0 all nodes run VERSION, 1 not yet, 2 no leader
    #>
    [CmdletBinding()]
    param(
        [Parameter(Position = 0, ValueFromPipeline, ValueFromPipelineByPropertyName)]
        [Alias('Name')] [string] $Version,
        [string] $Timeout
    )
    process {
        $command = @('cluster', 'upgrade-status') + @($Version | Where-Object { $_ })
        Invoke-Hactl $command $PSBoundParameters @{
            Timeout = '--timeout'
        }
    }
}

function Test-HaConfiguration {
    <#
    .SYNOPSIS
    check a cluster.toml or had.toml, change nothing
    #>
    [CmdletBinding()]
    param(
        [Parameter(Mandatory, Position = 0, ValueFromPipeline, ValueFromPipelineByPropertyName)]
        [Alias('Name')] [string] $File,
        [string] $Timeout
    )
    process {
        $command = @('config', 'check') + $File
        Invoke-Hactl $command $PSBoundParameters @{
            Timeout = '--timeout'
        }
    }
}

function Set-HaConfiguration {
    <#
    .SYNOPSIS
    make a cluster.toml the configuration of the cluster
    .PARAMETER AllowOutage
    also if clients notice more than a move
    .PARAMETER IfVersion
    only if configuration N is in force
    .PARAMETER Wait
    follow until it is done (bounded by --timeout, default 2m)
    #>
    [CmdletBinding(SupportsShouldProcess)]
    param(
        [Parameter(Mandatory, Position = 0, ValueFromPipeline, ValueFromPipelineByPropertyName)]
        [Alias('Name')] [string] $File,
        [switch] $AllowOutage,
        [string] $IfVersion,
        [switch] $Wait,
        [string] $Timeout
    )
    process {
        $command = @('config', 'apply') + $File
        if ($WhatIfPreference) { $command += '--dry-run' }
        elseif (-not $PSCmdlet.ShouldProcess("hactl $command")) { return }
        Invoke-Hactl $command $PSBoundParameters @{
            AllowOutage = '--yes'
            IfVersion = '--if-version'
            Wait = '--wait'
            Timeout = '--timeout'
        }
    }
}

Export-ModuleMember -Function @(
    'Get-HaCluster'
    'Test-HaCluster'
    'Get-HaGroup'
    'Show-HaGroup'
    'Move-HaGroup'
    'Undo-HaGroupMove'
    'Start-HaGroup'
    'Stop-HaGroup'
    'Get-HaNode'
    'Suspend-HaNode'
    'Resume-HaNode'
    'Remove-HaNode'
    'Get-HaResource'
    'Start-HaResource'
    'Stop-HaResource'
    'Enable-HaMaintenance'
    'Disable-HaMaintenance'
    'Get-HaReason'
    'Get-HaEvent'
    'Get-HaBalancer'
    'Get-HaTiming'
    'Get-HaDrift'
    'Get-HaUpgrade'
    'Test-HaConfiguration'
    'Set-HaConfiguration'
)
