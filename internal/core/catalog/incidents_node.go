package catalog

import "time"

// This file has the incidents that an agent detects by itself and lists in its report. Their event IDs are from 3000 to
// 3499.

const (
	// setupGrace is the NotifyAfter of mistakes in the setup of a node. They are usually made and corrected while an
	// administrator is watching the status.
	setupGrace = 5 * time.Minute
	// recheckTime is the ResolveAfter of most kinds in this file. It gives a restarted agent time to repeat its checks, so
	// that a restart does not resolve and reopen their incidents.
	recheckTime = time.Minute
)

var DiskAlmostFull = incidentKind(Kind{
	Code: "disk-almost-full", EventID: 3000, Severity: Warning, Category: CategorySystem,
	Description: "The file system that holds the data directory of had is running out of space or inodes. If had " +
		"cannot store the cluster state, services keep running, but the node cannot take over groups.",
	Summary:  "the disk of node {node} is almost full",
	Resolved: "the disk of node {node} is no longer almost full",
	Cause: "The file system of {directory} has [[less than {free_mb} MB of free space]][[fewer than " +
		"{free_inodes} free inodes]]. If it fills up, the node cannot take over groups.",
	Remedy: "Delete files that you no longer need, such as old logs, from that file system on {node}. Do not delete " +
		"anything in {directory}.",
	NotifyAfter: time.Minute, ResolveAfter: recheckTime, OnWitness: true,
})

var DiskFailing = incidentKind(Kind{
	Code: "disk-failing", EventID: 3001, Severity: Warning, Category: CategorySystem,
	Description: "A write to the data directory of had has failed or has not finished in time. Running services are " +
		"not stopped, but the node cannot take part in decisions. The node sends this alert itself after 30 seconds, " +
		"even without a leader. The following delay applies only if the leader has to send the alert.",
	Summary:  "node {node} cannot write to its disk",
	Resolved: "node {node} no longer reports disk errors",
	Cause: "A write to {directory} [[failed: {error}]][[did not finish within {timeout}]]. Services on {node} keep " +
		"running, but switchovers and failovers may not be possible.",
	Remedy: "Check the free space, the disk and the system log on {node}. had recovers automatically when the disk works " +
		"again. Restarting had before that stops the services on {node}.",
	NotifyAfter: time.Minute, ResolveAfter: recheckTime, OnWitness: true,
})

var DataFileDeleted = incidentKind(Kind{
	Code: "data-file-deleted", EventID: 3002, Severity: Warning, Category: CategorySystem,
	Description: "The file that holds the cluster state was deleted while had was running. The node keeps working, " +
		"but had will not start again after it stops.",
	Summary:  "the cluster state file on node {node} was deleted",
	Resolved: "the cluster state file on node {node} is no longer missing",
	Cause:    "The file {file} no longer exists, so had cannot start again on this node.",
	Remedy: "If {node} owns a group, run `hactl node drain {node} --wait`. Then, while all other nodes are up, run `hactl node " +
		"rejoin` on {node}.",
	NotifyAfter: time.Minute, ResolveAfter: recheckTime, OnWitness: true,
})

var KeysNotWritable = incidentKind(Kind{
	Code: "keys-not-writable", EventID: 3003, Severity: Warning, Category: CategorySystem,
	Description: "A key rotation cannot finish, because a node cannot write to the directory that holds its " +
		"certificates.",
	Summary:  "node {node} cannot save the new cluster keys",
	Resolved: "node {node} no longer fails to save the cluster keys",
	Cause:    "Writing to {directory} failed: {error}.",
	Remedy: "Allow had to write to {directory}. Check the permissions of the directory, and run `had install` " +
		"again on {node}.",
	NotifyAfter: time.Minute, ResolveAfter: recheckTime, OnWitness: true,
})

var PortUnavailable = incidentKind(Kind{
	Code: "port-unavailable", EventID: 3004, Severity: Warning, Category: CategorySystem,
	Description: "A node cannot open a port that is configured in had.toml, such as the port for metrics or for the " +
		"health checks of an external load balancer. It keeps trying.",
	Summary:     "node {node} cannot open the port {address}",
	Resolved:    "node {node} no longer fails to open the port {address}",
	Cause:       "The port in the [{table}] table of had.toml cannot be opened: {error}.",
	Remedy:      "Set `listen` under [{table}] in had.toml on {node} to a free port, and restart had.",
	NotifyAfter: time.Minute, ResolveAfter: recheckTime, OnWitness: true,
})

var AgentNotEnabled = incidentKind(Kind{
	Code: "agent-not-enabled", EventID: 3005, Severity: Warning, Category: CategorySystem,
	Description: "The had service is running but is not set to start at boot. After the next reboot, the node would " +
		"be missing from the cluster.",
	Summary:     "had will not start at boot on node {node}",
	Resolved:    "had is no longer disabled at boot on node {node}",
	Cause:       "The had service is not enabled.",
	Remedy:      "Run `{command}` on {node}.",
	NotifyAfter: setupGrace, ResolveAfter: recheckTime, OnWitness: true, ExpectedInMaintenance: true,
})

var SupervisorMissing = incidentKind(Kind{
	Code: "supervisor-missing", EventID: 3006, Severity: Warning, Category: CategorySystem,
	Description: "A node has exclusive services, but had runs there without its supervisor process. If had crashes " +
		"or hangs, nothing stops those services when the lease expires, so they could run on two nodes (split " +
		"brain).",
	Summary:  "had is running without its supervisor on node {node}",
	Resolved: "had is no longer running without its supervisor on node {node}",
	Cause: "had was started with `had run --alone`. If it crashes or hangs, an exclusive service could run on " +
		"two nodes.",
	Remedy:      "Start had on {node} as a system service, or without --alone.",
	NotifyAfter: setupGrace, ResolveAfter: recheckTime,
})

var SelftestRequired = incidentKind(Kind{
	Code: "selftest-required", EventID: 3007, Severity: Warning, Category: CategorySystem,
	Description: "On Windows, had must measure once how quickly the operating system removes an expired address. " +
		"Until that self-test has passed, only had and its supervisor enforce the lease of the node, and a failover " +
		"away from the node takes longer.",
	Summary:  "node {node} needs a self-test for full split-brain protection",
	Resolved: "node {node} no longer needs a self-test",
	Cause:    "The self-test of how the operating system removes an expired virtual IP has not run or has failed.",
	Remedy: "On {node}, run `had selftest` with an unused address and the prefix length of the node's subnet, " +
		"such as 10.0.0.250/24. Then run `had install --now`, which restarts the agent without a switchover.",
	NotifyAfter: setupGrace, ResolveAfter: recheckTime,
})

var ConfigUnreadable = incidentKind(Kind{
	Code: "config-unreadable", EventID: 3008, Severity: Warning, Category: CategorySystem,
	Description: "A node cannot parse the current cluster configuration, usually because it runs an older version " +
		"of had. It keeps the previous configuration and does not take over groups whose settings may have changed.",
	Summary:  "node {node} cannot read the current configuration",
	Resolved: "node {node} no longer fails to read the configuration",
	Cause: "Version {version} of the configuration cannot be parsed on this node. The log of had on {node} " +
		"has the error.",
	Remedy:      "Upgrade had on {node}.",
	NotifyAfter: time.Minute, ResolveAfter: recheckTime, OnWitness: true,
})

var FenceDeviceUnusable = incidentKind(Kind{
	Code: "fence-device-unusable", EventID: 3009, Severity: Warning, Category: CategoryFencing,
	Description: "A node cannot use a configured fence device, for example because the fence agent is not installed " +
		"or a password file is missing. Fencing with that device would fail while this node is the leader.",
	Summary:  "node {node} cannot use all fence devices",
	Resolved: "node {node} no longer has unusable fence devices",
	Cause:    "Loading the fence devices failed: {error}.",
	Remedy: "Correct the problem on {node}. The node loads the devices again every minute. To test the " +
		"devices, run `hactl node fence --check NODE`.",
	NotifyAfter: setupGrace, ResolveAfter: recheckTime, OnWitness: true,
})

var NodeAddressMissing = incidentKind(Kind{
	Code: "node-address-missing", EventID: 3100, Severity: Warning, Category: CategorySystem,
	Description: "An address in had.toml is not assigned to any network interface of the node. The other nodes " +
		"cannot connect to the node at that address.",
	Summary:  "node {node} has lost its address {addresses}",
	Resolved: "the address {addresses} is no longer missing on node {node}",
	Cause:    "No interface has the address {addresses}, which the other nodes use to connect to this node.",
	Remedy: "Is the machine a copy of {node}, such as a clone for a test? Then disconnect the copy from the network. " +
		"Otherwise restore the address. If it was changed on purpose and the other nodes have quorum, update `addresses` in had.toml " +
		"and restart had instead.",
	NotifyAfter: time.Minute, ResolveAfter: recheckTime, OnWitness: true, ExpectedInMaintenance: true,
})

var NetworkDegraded = incidentKind(Kind{
	Code: "network-degraded", EventID: 3101, Severity: Warning, Category: CategorySystem,
	Description: "Two nodes are connected by several networks, and one of these has failed. The cluster keeps " +
		"working over the remaining network, but it has lost its network redundancy.",
	Summary:  "node {node} has lost a redundant network connection",
	Resolved: "node {node} no longer reports a failed network connection",
	Cause:    "There is no response from {peers}. The cluster is using another network.",
	Remedy: "Check the cables, the switch and the addresses of the failed network before the remaining network " +
		"fails too.",
	NotifyAfter: time.Minute, ResolveAfter: recheckTime, OnWitness: true, ExpectedInMaintenance: true,
})

var FilesDiffer = incidentKind(Kind{
	Code: "files-differ", EventID: 3150, Severity: Warning, Category: CategoryStandby,
	Description: "The application, its settings or certificates, or a file that is listed under [[group.files]], differs " +
		"between a standby and the owner (configuration drift). After a failover, the service may behave differently or " +
		"fail to start. If the standby lacks a change, planned moves to it are refused.",
	Summary:  "files of group {group} on {node} differ from those on {owner}",
	Resolved: "files of group {group} on {node} no longer differ",
	Cause: "There are differences in {files}[[ and {more} more]].[[ Planned moves to {behind} are refused, because users " +
		"could get older files there.]][[ {ahead} has newer files than the owner.]]",
	Remedy: restartFirstRemedy + ownFileRemedy + "[[Run `hactl sync {sync_args}` to copy from the owner. ]]" +
		"[[Run `hactl sync` to copy the owner's files to {sync_to}. ]]" + settingRemedy + manualRemedy +
		"[[Run `hactl sync` to unpack {unpack} on {node}. Otherwise, users can get the welcome page of Tomcat's package after a failover. ]]" +
		"[[If users should get the newer files, run `hactl sync --from {ahead} {ahead_paths}`. ]]" +
		"[[If users should get the newer files, run `hactl sync --from {sync_from}`. ]][[Copy the changed files from the owner to {copy_to}. ]]" +
		"[[Copy the newer files from {copy_from} to the other members. ]]" +
		"[[Install the same versions of Java, Tomcat and Apache on {packages} and on the " +
		"owner. ]][[To load the changed files, run `hactl resource restart {restart} --node {node}`. ]]" +
		"Run `hactl config drift --values` to see the differences and their remedies.",
	NotifyAfter: 15 * time.Minute, ResolveAfter: 5 * time.Minute, ExpectedInMaintenance: true,
})

var OwnerOutdated = incidentKind(Kind{
	Code: "owner-outdated", EventID: 3152, Severity: Warning, Category: CategoryStandby,
	Description: "The group has moved to a member that lacks a change of the previous owner, so users may get an older version, " +
		"setting or certificate. This happens after a failover, a shutdown, a manual stop of the service, or a move with " +
		"--allow-older. A change from the last minute before a power failure is found only when the previous owner is back. The " +
		"incident stays open until both members have compared their files again. After a manual stop, the incident is opened only " +
		"after 5 minutes. A hot group returns by itself if the previous owner is back within 10 minutes of a stop or a shutdown. To discard the change instead, run `hactl sync --from NODE` with the name of the current owner.",
	Summary:  "group {group} runs on {node} without changes that {name} has",
	Resolved: "group {group} no longer runs on {node} without changes that {name} has",
	Cause:    "The previous owner, {name}, had other versions of {files}[[ and {more} more]] at the last comparison.",
	Remedy: "[[If each member needs its own {own_file}, run only `hactl group exclude {group} {own_file}`. ]]" + editRemedy +
		"When {name} is up, run `hactl sync --from {name}[[ {paths}]]`, which moves the group and copies the files. On Windows, " +
		"or while {name} is down, repeat the change on {node} manually.",
	NotifyAfter: time.Second, ResolveAfter: recheckTime,
})

var FilesNotCompared = incidentKind(Kind{
	Code: "files-not-compared", EventID: 3151, Severity: Warning, Category: CategoryStandby,
	Description: "Several consecutive attempts to compare the files of a group with those on the owner have failed, " +
		"so configuration drift would go unnoticed.",
	Summary:     "node {node} cannot compare the files of group {group}",
	Resolved:    "node {node} no longer fails to compare the files of group {group}",
	Cause:       "The comparison failed: {error}.",
	Remedy:      "Run `hactl config drift` for details. Check that the files are readable on both nodes.",
	NotifyAfter: 15 * time.Minute, ResolveAfter: 5 * time.Minute, ExpectedInMaintenance: true,
})

var VIPConflict = incidentKind(Kind{
	Code: "vip-conflict", EventID: 3200, Severity: Critical, Category: CategoryConflict,
	Description: "Another machine answers for a virtual IP that the cluster holds, so some clients reach the wrong " +
		"machine. The owner keeps the virtual IP and announces it again. The incident ends when the other machine " +
		"has not been seen for two minutes.",
	Summary:  "another machine is using the virtual IP {address} of group {group}",
	Resolved: "the address conflict for virtual IP {address} of group {group} has ended",
	Cause: "The machine with MAC address {mac} also answers for {address} on interface {interface} of {node}. " +
		"Some clients reach that machine instead of the cluster.",
	Remedy: "Find the machine with MAC address {mac}, for example in the address table of your switch, and " +
		"remove {address} from it. Check for an old keepalived instance and for a DHCP range that includes the " +
		"address.",
	ResolveAfter: recheckTime,
})

var VIPAddedManually = incidentKind(Kind{
	Code: "vip-added-manually", EventID: 3201, Severity: Warning, Category: CategoryConflict,
	Description: "A virtual IP is assigned to a node, but had did not add it. It may be part of the permanent " +
		"network configuration, or another program may manage it. The cluster must be the only one that adds the " +
		"address.",
	Summary:  "virtual IP {address} of group {group} was added to {node} outside the cluster",
	Resolved: "virtual IP {address} is no longer assigned to {node} outside the cluster",
	Cause:    "The address is assigned to interface {interface}, but had did not add it.",
	Remedy: "Run `{command}` on {node}, and remove the address from the network configuration of that node. " +
		"The cluster adds the virtual IP to the owner of the group.",
	NotifyAfter: time.Minute, ResolveAfter: recheckTime,
})

var VIPIsNodeAddress = incidentKind(Kind{
	Code: "vip-is-node-address", EventID: 3202, Severity: Warning, Category: CategoryConflict,
	Description: "A virtual IP is the same as the permanent address of a node. A virtual IP moves between the " +
		"nodes, so it must be a separate address.",
	Summary:     "virtual IP {address} of group {group} is the own address of node {node}",
	Resolved:    "the virtual IP of group {group} is no longer the own address of node {node}",
	Cause:       "The address is listed in had.toml on {node}, so it cannot move between nodes.",
	Remedy:      "Choose an unused address for resource {resource} with `hactl config edit`.",
	NotifyAfter: time.Minute, ResolveAfter: recheckTime,
})

var VIPInterfaceMismatch = incidentKind(Kind{
	Code: "vip-interface-mismatch", EventID: 3203, Severity: Warning, Category: CategorySystem,
	Description: "The interface that is configured for a virtual IP is not in the subnet of that address, but " +
		"another interface is. The node uses the other interface.",
	Summary:     "virtual IP {address} does not use its configured interface on {node}",
	Resolved:    "virtual IP {address} no longer has a wrong interface setting on {node}",
	Cause:       "The node uses another interface, because {mismatch}.",
	Remedy:      "Correct or remove `interface` for resource {resource} with `hactl config edit`.",
	NotifyAfter: setupGrace, ResolveAfter: recheckTime,
})

var ProbeUnavailable = incidentKind(Kind{
	Code: "probe-unavailable", EventID: 3300, Severity: Warning, Category: CategoryResource,
	Description: "A probe cannot be run, for example because its script is missing or a host name does not resolve. " +
		"This never causes a restart or a failover, but a failure of the service could go unnoticed.",
	Summary:     "probe {name} of resource {resource} cannot be run on {node}",
	Resolved:    "probe {name} of resource {resource} is no longer unavailable on {node}",
	Cause:       "The probe gives no result, so a failure of the service could go unnoticed.[[ Error: {error}.]]",
	Remedy:      "Correct the problem on {node}, or change the probe with `hactl config edit`.",
	NotifyAfter: 30 * time.Second, ResolveAfter: recheckTime, ExpectedInMaintenance: true,
})

var StatusUnavailable = incidentKind(Kind{
	Code: "status-unavailable", EventID: 3301, Severity: Warning, Category: CategoryResource,
	Description: "The cluster cannot determine whether a resource is running, because systemd, the Windows service " +
		"manager or the status command gives no valid result. The service may have failed without being restarted.",
	Summary:  "the state of resource {resource} on {node} is unknown",
	Resolved: "the state of resource {resource} on {node} is no longer unknown",
	Cause:    "Querying the state keeps failing, so the service may have stopped unnoticed.[[ Error: {error}.]]",
	Remedy: "Check whether the service is running on {node}. Then check the service manager or the status " +
		"command of the resource.",
	NotifyAfter: 30 * time.Second, ResolveAfter: recheckTime, ExpectedInMaintenance: true,
})

var DeploymentFailed = incidentKind(Kind{
	Code: "deployment-failed", EventID: 3302, Severity: Warning, Category: CategoryResource,
	Description: "Tomcat is running, but its log shows that a web application failed to deploy. Requests for that " +
		"application fail.",
	Summary:     "web application {name} failed to deploy on {node}",
	Resolved:    "web application {name} no longer has a failed deployment on {node}",
	Cause:       "The log of resource {resource} reports a failed deployment.[[ Error: {error}.]]",
	Remedy:      "Check the Tomcat log on {node}, correct the error and deploy the application again.",
	NotifyAfter: time.Minute, ResolveAfter: recheckTime, ExpectedInMaintenance: true,
})

var ConnectorFailed = incidentKind(Kind{
	Code: "connector-failed", EventID: 3330, Severity: Warning, Category: CategoryResource,
	Description: "Tomcat is running, but its log shows that a connector failed to start. Clients cannot use the port of that " +
		"connector. Tomcat tries the connector again only at its next start. It can only use an address that exists at that time, " +
		"so do not bind a connector to the virtual IP, unless Tomcat depends on the virtual IP.",
	Summary:  "Tomcat connector {name} failed to start on {node}",
	Resolved: "Tomcat connector {name} is no longer reported as failed on {node}",
	Cause:    "The log of resource {resource} reports a failed connector.[[ Error: {error}.]]",
	Remedy: "On {node}, check that the port is free, that Tomcat can read the TLS key, and that the password and the other settings of the " +
		"<Connector> element in server.xml are correct. Then run `hactl resource restart {group}/{resource} --node {node}`.",
	NotifyAfter: time.Minute, ResolveAfter: recheckTime, ExpectedInMaintenance: true,
})

var ServiceNotInstalled = incidentKind(Kind{
	Code: "service-not-installed", EventID: 3310, Severity: Info, Category: CategorySystem,
	Description: "The systemd unit or Windows service of a resource does not exist on a node, so the resource " +
		"cannot run there.",
	Summary:      "service {name} is not installed on {node}",
	Resolved:     "service {name} is no longer missing on {node}",
	Cause:        "Resource {resource} of group {group} needs the service.",
	Remedy:       "Install the service on {node}, or remove the node from `possible_owners` of group {group}.",
	ResolveAfter: recheckTime,
})

var ServiceDisabled = incidentKind(Kind{
	Code: "service-disabled", EventID: 3311, Severity: Info, Category: CategorySystem,
	Description: "The systemd unit of a resource is masked, or its Windows service has the startup type Disabled. " +
		"The cluster cannot start the resource on that node.",
	Summary:      "service {name} is blocked from starting on {node}",
	Resolved:     "service {name} is no longer blocked from starting on {node}",
	Cause:        "The service is {state}, so the cluster cannot start it.",
	Remedy:       "Run `{command}` on {node}.",
	ResolveAfter: recheckTime,
})

var ServiceStartsAtBoot = incidentKind(Kind{
	Code: "service-starts-at-boot", EventID: 3313, Severity: Warning, Category: CategorySystem,
	Description: "A service that the cluster manages is also set to start at boot. After a reboot, it could run on " +
		"a node that does not own its group.",
	Summary:  "service {name} starts at boot on {node}, outside the control of the cluster",
	Resolved: "service {name} no longer starts at boot on {node}",
	Cause: "The service is started at boot[[ by the init script {script}]][[ as a dependency of {starters}]]" +
		"[[ and also starts {dependency}]]. Only the cluster should start resource {resource}.",
	Remedy: "[[Run `{command}` on {node}. ]][[On {node}, remove {name} from the dependencies of {starters}. ]]" +
		"This does not stop the running service.",
	NotifyAfter: setupGrace, ResolveAfter: recheckTime, ExpectedInMaintenance: true,
})

var UnitNeedsProbe = incidentKind(Kind{
	Code: "unit-needs-probe", EventID: 3317, Severity: Warning, Category: CategorySystem,
	Description: "A unit with RemainAfterExit=yes stays active when its processes exit. Without a probe, the " +
		"cluster cannot detect a crash of the service.",
	Summary:     "a crash of unit {name} on {node} would not be detected",
	Resolved:    "unit {name} on {node} no longer needs a probe",
	Cause:       "The unit has RemainAfterExit=yes, and resource {resource} has no probe.",
	Remedy:      "Add a probe to resource {resource} with `hactl config edit`.",
	NotifyAfter: setupGrace, ResolveAfter: recheckTime,
})

var UnitGroupsOthers = incidentKind(Kind{
	Code: "unit-groups-others", EventID: 3319, Severity: Warning, Category: CategorySystem,
	Description: "The unit of a resource has no process of its own and only groups other units, like a target or " +
		"postgresql.service on Debian. The cluster can neither monitor nor kill those units.",
	Summary:  "unit {name} on {node} only groups other units and cannot be monitored",
	Resolved: "resource {resource} on {node} no longer uses a unit that only groups other units",
	Cause:    "The unit stays active when the units that it groups fail.",
	Remedy: "Change resource {resource} with `hactl config edit` so that it manages the unit that runs the " +
		"service[[: {parts}]].",
	NotifyAfter: setupGrace, ResolveAfter: recheckTime,
})

var ServiceSettingsUnchecked = incidentKind(Kind{
	Code: "service-settings-unchecked", EventID: 3321, Severity: Warning, Category: CategorySystem,
	Description: "had cannot read or change the startup and restart settings of a service. The operating system " +
		"might start or restart the service outside the control of the cluster.",
	Summary:  "had cannot manage the settings of resource {resource} on {node}",
	Resolved: "had no longer fails to manage the settings of resource {resource} on {node}",
	Cause:    "Reading or changing the settings of the service failed: {error}.",
	Remedy: "Check that the service manager on {node} responds and that had runs with administrator rights. " +
		"had tries again every 10 seconds.",
	NotifyAfter: setupGrace, ResolveAfter: recheckTime, ExpectedInMaintenance: true,
})

var BalancerDown = incidentKind(Kind{
	Code: "balancer-down", EventID: 3400, Severity: Critical, Category: CategoryOutage,
	Description: "None of the web servers of a load balancer has worked for at least 15 seconds. They do not " +
		"respond, or they cannot reach any healthy Tomcat. Clients that connect through the load balancer get " +
		"errors.",
	Summary:  "load balancer {name} is down",
	Resolved: "load balancer {name} is no longer down",
	Cause: "No web server of the load balancer works.[[ Error: {error}.]][[ The web server at {url} cannot " +
		"reach any of the healthy Tomcats.]]",
	Remedy: "Start Apache if it is not running. Otherwise check its error log and its connections to the " +
		"Tomcats. Run `hactl balancer status` for details.",
	ResolveAfter: 5 * time.Second, ExpectedInMaintenance: true,
})

var BalancerServerProblem = incidentKind(Kind{
	Code: "balancer-server-problem", EventID: 3401, Severity: Warning, Category: CategorySystem,
	Description: "A node cannot read or change the status page of a web server, or that web server lacks members. " +
		"The cluster may be unable to take a Tomcat out of rotation before maintenance.",
	Summary:     "node {node} has a problem with web server {url} of load balancer {balancer}",
	Resolved:    "node {node} no longer has a problem with web server {url}",
	Cause:       "The status page shows a problem or cannot be used: {reason}.",
	Remedy:      "Run `hactl balancer status` for details.[[ Next step: {advice}.]]",
	NotifyAfter: setupGrace, ResolveAfter: 2 * time.Minute, ExpectedInMaintenance: true, OnWitness: true,
})

var BalancerMemberOut = incidentKind(Kind{
	Code: "balancer-member-out", EventID: 3402, Severity: Warning, Category: CategoryStandby,
	Description: "A web server sends no requests to a Tomcat that should be in rotation. The member was disabled " +
		"manually in Apache, or Apache cannot connect to it. The remaining members carry the load.",
	Summary:     "member {member} of load balancer {balancer} receives no requests",
	Resolved:    "member {member} of load balancer {balancer} is no longer out of rotation",
	Cause:       "The web server at {url} does not use the member: {reason}.",
	Remedy:      "Run `hactl balancer status` for details.[[ Next step: {advice}.]]",
	NotifyAfter: setupGrace, ResolveAfter: 2 * time.Minute, ExpectedInMaintenance: true,
})

var BalancerEmpty = incidentKind(Kind{
	Code: "balancer-empty", EventID: 3403, Severity: Info, Category: CategoryOutage,
	Description: "A balancer in a web server has no member that is both in rotation and healthy. Other incidents " +
		"explain why the members are unavailable.",
	Summary:      "balancer {pool} at {url} has no available member",
	Resolved:     "balancer {pool} at {url} is no longer without an available member",
	Cause:        "Every member is disabled, in the error state or unhealthy.",
	Remedy:       "Run `hactl balancer status` to see the state of each member.",
	ResolveAfter: 5 * time.Second,
})
