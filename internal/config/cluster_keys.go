package config

import (
	"hacluster/health"
	"hacluster/internal/app/balancer"
	"hacluster/internal/base/schema"
	"hacluster/internal/core/lease"
	"hacluster/internal/guard/fence"
	"hacluster/internal/manage/notify"
	"hacluster/resources"
)

// ClusterJSONSchema returns the JSON Schema of cluster.toml.
func ClusterJSONSchema() ([]byte, error) {
	return schema.JSONSchema("cluster.toml", "The groups, resources and settings of a had cluster. This schema checks "+
		"each key on its own. Run `hactl config check` to also check the relations between keys.", clusterFileKeys())
}

// maxCount limits the keys that count restarts, failovers and requests.
const maxCount = 1_000_000

var (
	nameList    = schema.ListOf(schema.Name)
	stringList  = schema.ListOf(schema.NonEmptyString)
	secretFiles = schema.MapOf(schema.AbsolutePath)
)

// clusterFileKeys declares the keys of cluster.toml. The keys that depend on the type of a resource or probe are
// declared in resources.Types and health.Types.
func clusterFileKeys() []schema.Key {
	return []schema.Key{
		{Name: "name", Type: schema.Name, Required: true, Example: `"production"`,
			Doc: "Name of the cluster. The name cannot be changed."},
		{Name: "timing", Type: schema.OneOf(lease.Profiles), Default: lease.Standard,
			Doc: "Timing profile, which sets all timers. `standard` suits virtual machines and tolerates a pause of 10 s. " +
				"`lan` suits physical servers and tolerates 2 s. `fast` needs dedicated hardware and tolerates no pause."},
		{Name: "lease_enforcement", Type: schema.OneOf(enforcementMethods), Default: EnforcementAuto,
			Doc: "How the kernel prevents split brain when the lease of a frozen or crashed agent expires. `gate` blocks " +
				"the virtual IP with an nftables filter. `address` gives the virtual IP a lifetime. `auto` uses nftables " +
				"if all members support it."},
		{Name: "timing_override", Type: schema.TableOf(timingOverrideKeys),
			Doc: "Replaces individual timers of the timing profile. `hactl timing` shows the current values."},
		{Name: "group_wait_delay", Type: schema.Duration, Default: defaultGroupWaitDelay,
			Doc: "How long a group waits for its preferred owner at its first start and after all nodes have restarted."},
		{Name: "dynamic_quorum", Type: schema.Boolean, Default: true,
			Doc: "Whether one of two members may become the only voter when the other nodes leave one at a time."},
		{Name: "nodes", Type: nameList, DefaultDoc: "the members that have joined the cluster",
			Example: `["tomcat1", "tomcat2"]`,
			Doc:     "Names of the members. The owners in this file are checked against this list."},
		{Name: "witnesses", Type: nameList, Example: `["witness"]`,
			Doc: "Names of the witnesses. A witness votes but cannot run groups."},
		{Name: "fence_action", Type: schema.OneOf(fence.Actions), Default: defaultFenceAction,
			Doc: "Whether a fenced node is rebooted or powered off."},
		{Name: "fence", Type: schema.TablesOf(fenceKeys),
			Doc: "A fence device, which can power off or reboot a node from outside."},
		{Name: "notify", Type: schema.TablesOf(receiverKeys, receiverVariants...),
			Doc: "A receiver of notifications. Without a receiver, the cluster sends no notifications."},
		{Name: "balancer", Type: schema.TablesOf(balancerKeys),
			Doc: "Apache servers that balance requests across the nodes with mod_jk or mod_proxy. A drain takes the node " +
				"out of rotation on these servers first."},
		{Name: "group", Type: schema.TablesOf(groupKeys()),
			Doc: "A group of resources that run on the same node and fail over together."},
	}
}

const fromProfile = "set by the timing profile"

var timingOverrideKeys = []schema.Key{
	{Name: "heartbeat", Type: schema.Duration, DefaultDoc: fromProfile, Example: `"1s"`,
		Doc: "Interval at which each node sends heartbeats to the voters."},
	{Name: "lease", Type: schema.Duration, DefaultDoc: fromProfile, Example: `"25s"`,
		Doc: "How long a node may keep its groups after the last heartbeat that a quorum acknowledged."},
	{Name: "extended_lease", Type: schema.Duration, DefaultDoc: "`lease`, but at least 1s", Example: `"25s"`,
		Doc: "Length of the lease while the node runs an exclusive service, or while the loss of one more voter would " +
			"mean the loss of quorum."},
	{Name: "max_lease", Type: schema.Duration, DefaultDoc: "`extended_lease`, but at least 2.5s", Example: `"25s"`,
		Doc: "Length of the lease while the agent shuts down or restarts. No lease is longer."},
	{Name: "suspect_after", Type: schema.Duration, DefaultDoc: "3 times `heartbeat`, but at least 300ms",
		Example: `"3s"`,
		Doc:     "Time without a heartbeat after which a node is no longer chosen as an owner."},
	{Name: "raft_heartbeat", Type: schema.Duration, DefaultDoc: fromProfile, Example: `"1s"`,
		Doc: "A Raft follower starts an election after one to two times this duration without contact with the leader."},
	{Name: "raft_election", Type: schema.Duration, DefaultDoc: "`raft_heartbeat`", Example: `"1s"`,
		Doc: "A Raft candidate that has not won an election tries again after one to two times this duration."},
	{Name: "raft_leader_lease", Type: schema.Duration, DefaultDoc: "`raft_heartbeat`", Example: `"500ms"`,
		Doc: "Time without quorum after which the Raft leader steps down."},
}

var fenceKeys = []schema.Key{
	{Name: "name", Type: schema.Name, Required: true, Example: `"ipmi"`,
		Doc: "Unique name of the fence device."},
	{Name: "agent", Type: schema.NonEmptyString, Required: true, Example: `"fence_ipmilan"`,
		Doc: `Name of a fence agent from the fence-agents package, such as "fence_ipmilan", or the absolute path of ` +
			"your own fence agent."},
	{Name: "nodes", Type: schema.MapOf(schema.Params), Required: true,
		Example: `{ tomcat1 = { ip = "10.0.1.11" }, tomcat2 = { ip = "10.0.1.12" } }`,
		Doc:     "The nodes that this device can fence, each with its own parameters."},
	{Name: "params", Type: schema.Params, Example: `{ username = "had", lanplus = true }`,
		Doc: "Parameters of the fence agent that apply to all nodes."},
	{Name: "secrets", Type: secretFiles, Example: `{ password = "/etc/had/fence/ipmi" }`,
		Doc: "Secret parameters of the fence agent. Each value is the absolute path of a file whose first line is the secret."},
	{Name: "method", Type: schema.OneOf(fence.Methods), Default: fence.OnOff,
		Doc: "How the device reboots a node: by powering it off and on (`onoff`), or in one step (`cycle`)."},
	{Name: "level", Type: schema.Integer(1, fence.MaxLevel), Default: fence.DefaultLevel,
		Doc: "Fencing level. All devices of a level must succeed. If one fails, the next level is tried."},
	{Name: "delay", Type: schema.Duration, Default: "0s", Doc: "Time to wait before the first fence action, at most 10m."},
	{Name: "timeout", Type: schema.Duration, Default: fence.DefaultTimeout,
		Doc: "Maximum duration of each fence action, from 1s to 10m."},
	{Name: "retries", Type: schema.Integer(0, maxFenceRetries), Default: fence.DefaultRetries,
		Doc: "Number of times that a failed fence action is repeated."},
	{Name: "retry_delay", Type: schema.Duration, Default: fence.DefaultRetryDelay,
		Doc: "Time to wait before a failed fence action is repeated, at most 10m."},
}

var receiverKeys = []schema.Key{
	{Name: "name", Type: schema.Name, Required: true, Example: `"oncall"`,
		Doc: "Unique name of the receiver. To send a test notification, run `hactl notify test NAME`."},
	{Name: "type", Type: schema.OneOf(notify.Types), Required: true, Doc: "How notifications are delivered."},
	{Name: "events", Type: schema.ListOf(schema.OneOf(notify.Kinds)).NonEmpty(), Default: notify.DefaultKinds,
		Doc: "Categories of incidents and kinds of informational events to send to this receiver."},
	{Name: "groups", Type: nameList, DefaultDoc: "all groups", Example: `["web"]`,
		Doc: "Groups whose notifications are sent to this receiver."},
	{Name: "secrets", Type: secretFiles, Example: `{ password = "/etc/had/notify/mail" }`,
		Doc: "Passwords and tokens by name. Each value is the absolute path of a file that exists on every node and " +
			"whose first line is the secret. Templates refer to a secret as {{.Secret.NAME}}."},
	{Name: "timeout", Type: schema.Duration, Default: notify.DefaultTimeout,
		Doc: "Maximum time to send one message or to run the command, from 1s to 1m. A receiver that has the whole message " +
			"has longer to confirm it: a mail server 10 minutes, and a webhook 1 minute."},
	{Name: "quorum_alert_delay", Type: schema.Duration, Default: notify.DefaultQuorumAlertDelay,
		Doc: "Time without quorum after which a node that owns no group sends an alert."},
}

var receiverVariants = []schema.Variant{
	{Name: string(notify.Webhook), Keys: []schema.Key{
		{Name: "url", Type: schema.NonEmptyString, Required: true, Example: `"https://alerts.example.org/had"`,
			Doc: "URL to which notifications are sent with POST. The value is a template."},
		{Name: "header", Type: schema.MapOf(schema.String), Example: `{ Authorization = "Bearer {{.Secret.token}}" }`,
			Doc: "Additional request headers. The values are templates."},
		{Name: "body", Type: schema.String, DefaultDoc: "the notification as JSON", Example: `'{"text": {{json .Text}}}'`,
			Doc: "Template of the request body."},
	}},
	{Name: string(notify.Command), Keys: []schema.Key{
		{Name: "command", Type: schema.Command, Required: true, Example: `["/usr/local/bin/send-alert"]`,
			Doc: "Program and arguments to run for each notification. Exit code 0 means that it was delivered."},
	}},
	{Name: string(notify.Mail), Keys: []schema.Key{
		{Name: "server", Type: schema.NonEmptyString, Required: true, Example: `"mail.example.org:587"`,
			Doc: `Host and port of the SMTP server, such as "mail.example.org:587".`},
		{Name: "encryption", Type: schema.OneOf(notify.Encryptions), Default: notify.StartTLS,
			Doc: "Encryption of the SMTP connection. Use `tls` for port 465."},
		{Name: "from", Type: schema.NonEmptyString, Required: true, Example: `"had@example.org"`,
			Doc: "Email address of the sender."},
		{Name: "to", Type: stringList.NonEmpty(), Required: true, Example: `["oncall@example.org"]`,
			Doc: "Email addresses of the recipients."},
		{Name: "username", Type: schema.String, Example: `"had"`,
			Doc: "User name for the SMTP server. The password is the secret named `password`."},
	}},
}

var balancerKeys = []schema.Key{
	{Name: "name", Type: schema.Name, Required: true, Example: `"front"`,
		Doc: "Unique name of the balancer."},
	{Name: "url", Type: stringList.NonEmpty(), Required: true, Example: `["http://10.0.0.21/jk-status"]`,
		Doc: "URL of the mod_jk status worker or mod_proxy balancer-manager of each Apache server."},
	{Name: "username", Type: schema.String, Example: `"had"`,
		Doc: "User name for the status pages. The password is the secret named `password`."},
	{Name: "secrets", Type: secretFiles, Example: `{ password = "/etc/had/balancer/front" }`,
		Doc: "Set `password` to the absolute path of a file that exists on every member and whose first line is the password."},
	{Name: "ca_file", Type: schema.AbsolutePath, DefaultDoc: "the CAs that the system trusts",
		Example: `"/etc/had/apache-ca.pem"`,
		Doc:     "PEM file with the only certificate authority (CA) to trust for https URLs."},
	{Name: "members", Type: schema.MapOf(schema.NonEmptyString), DefaultDoc: "the address or name of the node",
		Example: `{ tomcat1 = "worker1" }`,
		Doc:     "Maps the name of a node to the name or route of its balancer member."},
	{Name: "drain_session_timeout", Type: schema.Duration, Default: balancer.DefaultSessionTimeout,
		Doc: "Maximum time for which users with a session may keep using a node that is being drained."},
	{Name: "drain_idle_timeout", Type: schema.Duration, Default: balancer.DefaultIdleTimeout,
		Doc: "A drain stops waiting for sessions when the node has received no request for this time."},
	{Name: "drain_request_timeout", Type: schema.Duration, Default: balancer.DefaultRequestTimeout,
		Doc: "Maximum time that a drain waits for the requests in progress after the node has stopped receiving new ones."},
	{Name: "drain_max_requests", Type: schema.Integer(0, maxCount), Default: 0,
		Doc: "Number of requests that may still be in progress when a drain counts as complete."},
}

func groupKeys() []schema.Key {
	return []schema.Key{
		{Name: "name", Type: schema.Name, Required: true, Example: `"web"`,
			Doc: "Unique name of the group."},
		{Name: "preferred_owners", Type: nameList, Example: `["tomcat1", "tomcat2"]`,
			Doc: "Nodes on which the group should run, in order of preference."},
		{Name: "failover_threshold", Type: schema.Integer(-1, maxCount), Default: defaultFailoverThreshold,
			Doc: "Number of failovers of a dead service within `failover_period` after which further attempts back off. " +
				"0 means that a failed resource never moves the group, and -1 means the number of nodes minus one. " +
				"Failovers to a ready hot standby do not count."},
		{Name: "failover_period", Type: schema.Duration, Default: defaultFailoverPeriod,
			Doc: "Period in which failovers count toward `failover_threshold`."},
		{Name: "auto_failback", Type: schema.OneOf(failbacks), Default: "prevent",
			Doc: "Whether the group moves back to a preferred owner that is available again."},
		{Name: "failback_window", Type: schema.NonEmptyString, DefaultDoc: "any time", Example: `"22-4"`,
			Doc: `Hours in which a failback is allowed, in the leader's time zone. "22-4" means from 22:00 to 04:00.`},
		{Name: "close_idle_connections", Type: schema.Boolean, Default: true,
			Doc: "Whether a hot switchover closes each connection after its current request, so that browsers are logged out only " +
				"once. It applies only to a group with a `tomcat` resource whose sessions are not shared, in a cluster without a `[[balancer]]`."},
		{Name: "hold_connections", Type: schema.Boolean, Default: true,
			Doc: "Whether clients wait, for up to 2 minutes, while the cluster starts a cold service. With `false`, they get an " +
				"error until the service has started. It applies to the ports of the HTTP probes, on Linux with the nftables filter."},
		{Name: "retry_period_on_failure", Type: schema.Either(schema.Duration, schema.OneOf([]string{"never"})),
			Default: defaultRetryPeriod,
			Doc: "Longest delay between two attempts to end an outage. Unlike in WSFC, the delay starts short and doubles, and " +
				`a dead service is tried on every node at least every 5 minutes. "never" turns repeated attempts off.`},
		{Name: "failing_timeout", Type: schema.Either(schema.Duration, schema.OneOf([]string{"never"})),
			Default: defaultFailingTimeout,
			Doc: "Time for which a service must be failing before the cluster moves or restarts it without evidence that this " +
				"helps. That ends the login sessions, so choose more than a failover of your database takes. " +
				`"never" turns these attempts off, and also the restarts of a failing hot standby. ` +
				`A JVM that responds to nothing is then still restarted after 5 minutes, unless it waits for a recognized database.`},
		{Name: "priority", Type: schema.OneOf(priorities), Default: defaultPriority,
			Doc: "Start order: 3000 (high), 2000 (medium) or 1000 (low). A group with priority 0 does not start automatically."},
		{Name: "anti_affinity", Type: stringList, Example: `["java"]`,
			Doc: "Class names of your choice. Groups that share a class run on different nodes if possible."},
		{Name: "enforce_anti_affinity", Type: schema.Boolean, Default: false,
			Doc: "Whether the group stays offline instead of starting on a node that runs a group of the same class."},
		{Name: "start_after", Type: nameList, Example: `["database"]`,
			Doc: "Groups that must be online before this group starts. The group waits at most `group_wait_delay`."},
		{Name: "verify_url", Type: schema.NonEmptyString, Example: `"https://app.example/health"`,
			DefaultDoc: "the HTTP and AJP probes of the group, sent to the virtual IP",
			Doc: "URL that the standbys and the witness request to verify that clients can use the group. " +
				"A status from 200 to 399 counts as success."},
		{Name: "announce", Type: schema.Command, Example: `["/usr/local/sbin/aws-route", "rtb-0123456789abcdef0"]`,
			Doc: "Program and arguments that direct the clients to the node that runs the program, for example by changing " +
				"a route or a DNS record. The owner runs the command when the group is online, and repeats it at growing " +
				"intervals of up to 1 minute. The group is not available until the command has exited with 0 once."},
		{Name: "announce_timeout", Type: schema.Duration, Default: defaultAnnounceTimeout,
			Doc: "Time after which the `announce` command is killed and counts as failed. The minimum is 1s."},
		{Name: "standby", Type: schema.OneOf(standbys), DefaultDoc: "`cold`, or `hot` if the group has a resource of type monitor",
			Doc: "With `cold`, services run only on the owner. With `hot`, the services that set " +
				"`run_on = \"every-node\"` also run on the standby nodes, which makes a failover faster."},
		{Name: keySharedData, Type: schema.ListOf(schema.AbsolutePath), Example: `["/srv/uploads"]`,
			Doc: "Data directories that are the same storage on all possible owners, such as an NFS share. The cluster checks " +
				"this, but does not copy any files. An entry includes its subdirectories. Linux only."},
		{Name: keyMirroredData, Type: schema.ListOf(schema.AbsolutePath), Example: `["/var/lib/shop"]`,
			Doc: "Data directories that the owner continuously copies to the standby, so that their files follow the group. " +
				"The group needs a service that runs only on the owner, and at most two possible owners. An entry includes " +
				"its subdirectories, except those in `local_data`. A mirror is not a backup. Linux only."},
		{Name: keyMirrorMaxAge, Type: schema.Duration, Default: defaultMirrorMaxAge,
			Doc: "Maximum time of changes that the copy of a mirrored directory may lack in a failover from a lost owner. With " +
				"an older copy, the group stays down until the owner returns or you run `hactl switchover --allow-data-loss`. " +
				"That time includes the owner's lease, so the minimum is `max_lease` plus 5 seconds. " +
				"With `\"0s\"`, the group never fails over to a copy that may lack changes."},
		{Name: keyLocalData, Type: schema.ListOf(schema.AbsolutePath), Example: `["/var/cache/shop"]`,
			Doc: "Data directories of which each node may have its own, such as a cache. Their files do not move with the " +
				"group, and the cluster does not warn about that. An entry includes its subdirectories."},
		{Name: "resource", Type: schema.TablesOf(resourceKeys(), resourceVariants()...), Required: true,
			Doc: "A resource of the group, such as a virtual IP or a service."},
		{Name: "files", Type: schema.TablesOf(filesKeys),
			Doc: "Files that must be identical on all possible owners. The cluster compares the files but does not copy them."},
	}
}

var filesKeys = []schema.Key{
	{Name: "paths", Type: schema.ListOf(schema.AbsolutePath).NonEmpty(),
		Example: `["/var/lib/tomcat10/webapps/*.war"]`,
		Doc:     `Absolute paths of files and directories to compare. Patterns such as "/srv/*.war" are allowed.`},
	{Name: "exclude", Type: stringList, Example: `["*.log"]`,
		Doc: "Names or patterns of files and directories that are not compared."},
	{Name: "must_differ", Type: stringList, Example: `["server.xml //Engine/@jvmRoute"]`,
		Doc: "Values that must be different on each node. Each entry is a file name followed by a property or an XML " +
			`path, such as "server.xml //Engine/@jvmRoute".`},
	{Name: "require_match", Type: schema.Boolean, Default: false,
		Doc: "Whether to refuse a switchover to a node whose files differ. A failover is never refused for this reason."},
}

func resourceKeys() []schema.Key {
	return []schema.Key{
		{Name: "name", Type: schema.Name, Required: true, Example: `"tomcat"`,
			Doc: "Name of the resource. It must be unique in the group."},
		{Name: "type", Type: schema.OneOf(resources.Kinds()), Required: true,
			Doc: "Type of the resource, which determines the other keys that it accepts."},
		{Name: "depends_on", Type: schema.String, DefaultDoc: "a virtual IP depends on the services of its group",
			Example: `"disk and cache"`,
			Doc: "Resources of the same group that must be online before this resource starts, such as " +
				`"db and (cache or disk)".`},
		{Name: "external_dependencies", Type: stringList, Example: `["db1:5432"]`,
			Doc: "Servers outside the cluster that the service needs, such as its database, each as HOST:PORT. When the " +
				"service fails, every possible owner checks whether each server accepts connections. If no member can connect, the " +
				"cluster waits instead of ending the sessions. If only the owner cannot connect, the group fails over. " +
				"While the probes pass, a server that the owner cannot reach only causes an alert. " +
				"A dependency never delays a first start and never stops a working service."},
		{Name: "run_on", Type: schema.OneOf(runOns), DefaultDoc: "`owner`, or `every-node` for the types shared and monitor",
			Doc: "Whether the service runs only on the owner or on every possible owner. `every-node` requires " +
				"`standby = \"hot\"` in the group."},
		{Name: "possible_owners", Type: nameList.NonEmpty(), DefaultDoc: "all members", Example: `["tomcat1", "tomcat2"]`,
			Doc: "Nodes that can run this resource. A group runs only on a node that can run all of its resources."},
		{Name: "restart_action", Type: schema.OneOf(restartActions),
			DefaultDoc: "`failover-first` with a hot standby, `restart` if all resources of the group run on every node, " +
				"and otherwise `restart-then-failover`",
			Doc: "What happens when the resource fails. `none` does nothing. `restart` restarts it and never moves the " +
				"group. `restart-then-failover` moves the group after `restart_threshold` restarts. `failover-first` moves " +
				"the group if a standby is ready, and otherwise restarts the resource."},
		{Name: "restart_threshold", Type: schema.Integer(0, maxCount), Default: defaultRestartThreshold,
			Doc: "Number of restarts on one node within `restart_period` before the group fails over."},
		{Name: "restart_period", Type: schema.Duration, Default: defaultRestartPeriod,
			Doc: "Period in which restarts count toward `restart_threshold`."},
		{Name: "restart_delay", Type: schema.Duration, Default: defaultRestartDelay,
			Doc: "Time to wait before a failed resource is restarted."},
		{Name: "pending_timeout", Type: schema.Duration, DefaultDoc: "3m, or the timeouts that the OCF agent recommends",
			Example: `"5m"`,
			Doc:     "Maximum time for the resource to start or to stop gracefully. The start of a new version gets ten times as much."},
		{Name: "hung_timeout", Type: schema.Duration, Default: defaultHungTimeout,
			Doc: "Time after which a service that does not respond to its probes is killed and restarted, unless it is busy or " +
				"waits for another server. A JVM whose threads wait gets failing_timeout if that is longer."},
		{Name: "recovery_wait", Type: schema.Duration, Default: defaultRecoveryWait,
			Doc: "Time that a service which responds with errors gets to recover by itself: after an external dependency has " +
				"returned, and after a standby has recovered from the same failure. After its start, it gets twice this time. " +
				`"0s" turns the wait off.`},
		{Name: "deadlock_timeout", Type: schema.Duration, Default: defaultDeadlockTimeout,
			Doc: "Additional time after which a start or stop that has exceeded its timeout is abandoned and counts as failed."},
		{Name: "kill_timeout", Type: schema.Duration, Default: defaultKillTimeout,
			Doc: "Maximum time to freeze or kill the service when the lease of its node expires. After a failover, the " +
				"new owner waits for this time before it starts an exclusive service."},
		{Name: "persistent_state", Type: schema.OneOf([]bool{true}), Default: true,
			Doc: "A resource that you take offline stays offline until you bring it online. Only true is supported."},
		{Name: "looks_alive_interval", Type: schema.Duration, DefaultDoc: "1s, or the interval that the OCF agent recommends",
			Example: `"500ms"`,
			Doc: "Interval of the probes of level `looks-alive`, and of the status check of a script or OCF agent. " +
				"The minimum is 10ms."},
		{Name: "is_alive_interval", Type: schema.Duration, Default: defaultIsAliveInterval,
			Doc: "Interval of the probes of level `is-alive`. The minimum is 10ms."},
		{Name: "probe", Type: schema.TablesOf(probeKeys(), probeVariants()...), Doc: "A health check of the resource."},
	}
}

func resourceVariants() (all []schema.Variant) {
	for _, t := range resources.Types {
		all = append(all, schema.Variant{Name: string(t.Kind), Keys: t.Keys})
	}
	return all
}

// maxProbeThreshold limits fall and rise.
const maxProbeThreshold = 1000

func probeKeys() []schema.Key {
	const byType = "depends on the type of the probe"
	return []schema.Key{
		{Name: "name", Type: schema.Name, DefaultDoc: "the type of the probe", Example: `"login-page"`,
			Doc: "Name of the probe. It must be unique in the resource."},
		{Name: "type", Type: schema.OneOf(health.Kinds()), Required: true,
			Doc: "Type of the probe, which determines the other keys that it accepts."},
		{Name: "level", Type: schema.OneOf(probeLevels), DefaultDoc: byType,
			Doc: "`looks-alive` is a quick, frequent check, and `is-alive` is a thorough check. When a quick check fails, " +
				"the thorough checks run immediately."},
		{Name: "interval", Type: schema.Duration, Example: `"2s"`,
			DefaultDoc: "`looks_alive_interval` or `is_alive_interval` of the resource",
			Doc:        "Time between two checks. The minimum is 10ms."},
		{Name: "timeout", Type: schema.Duration, DefaultDoc: "10s, or 1s for `tcp`, `ping`, `process` and `systemd`", Example: `"30s"`,
			Doc: "Maximum duration of one check. The default changes with `interval` and `fall`."},
		{Name: "application", Type: schema.NonEmptyString, DefaultDoc: "the first directory in the path of `url`", Example: `"shop"`,
			Doc: "Application that the probe checks. An application fails when one of its probes fails, and the service is " +
				"failing when all its applications fail."},
		{Name: "alert_only", Type: schema.Boolean, Default: false, Example: `true`,
			Doc: "Whether a failure of the probe only causes an alert, and never a restart or a failover."},
		{Name: "fall", Type: schema.Integer(1, maxProbeThreshold), DefaultDoc: byType, Example: `5`,
			Doc: "Number of consecutive failed checks after which the probe has failed."},
		{Name: "rise", Type: schema.Integer(1, maxProbeThreshold), DefaultDoc: byType, Example: `3`,
			Doc: "Number of consecutive successful checks after which the probe has recovered."},
	}
}

func probeVariants() (all []schema.Variant) {
	for _, t := range health.Types {
		all = append(all, schema.Variant{Name: string(t.Kind), Keys: t.Keys})
	}
	return all
}
