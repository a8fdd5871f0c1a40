package config

import (
	"fmt"
	"maps"
	"slices"

	"hacluster/health"
	"hacluster/internal/cluster"
	"hacluster/internal/schema"
	"hacluster/resources"
)

func nodeSchema() *schema.Schema {
	return &schema.Schema{Name: "had.toml", Root: "node", Keys: nodeKeys, Order: tableOrder, Title: tableTitle,
		Other: &schema.Schema{Name: "cluster.toml", Root: "cluster", Keys: clusterKeys()}}
}

func clusterSchema() *schema.Schema {
	return &schema.Schema{Name: "cluster.toml", Root: "cluster", Keys: clusterKeys(), Order: tableOrder, Title: tableTitle,
		Other: &schema.Schema{Name: "had.toml", Root: "node", Keys: nodeKeys}, Secret: secretKeys(),
		Private: []string{"notify.url", "notify.header"}, Renamed: renamedKeys}
}

// secretKeys returns the dotted keys of cluster.toml that may contain secrets.
func secretKeys() (all []string) {
	for _, key := range schema.SecretKeys(resources.Spec{}) {
		all = append(all, "group.resource."+key)
	}
	for _, key := range schema.SecretKeys(health.Spec{}) {
		all = append(all, "group.resource.probe."+key)
	}
	return all
}

// HideSecrets replaces the secrets in the text of a cluster.toml with a placeholder, and returns how many it
// replaced. ParseCluster rejects such a text unless Environment.AllowHiddenSecrets is set.
func HideSecrets(text string) (shown string, hidden int) { return clusterSchema().Hide(text) }

// RevealSecrets undoes HideSecrets by copying the secrets from the text of the current configuration.
func RevealSecrets(text, current string) string { return clusterSchema().Reveal(text, current) }

// Redact is like HideSecrets for text that leaves the cluster. It also removes comments, and returns the
// hidden values.
func Redact(text string) (shown string, values []string) { return clusterSchema().Redact(text) }

// nodeKeys are the keys of had.toml by table, in the order of docs/configuration.md.
var nodeKeys = map[string][]string{
	"node": {"name", "role", "addresses", "port", "gossip_port", "data_dir", "socket", "tls", "log", "watchdog",
		"metrics", "console"},
	"tls":      {"ca", "cert", "key", "gossip_key"},
	"log":      {"level", "format"},
	"watchdog": {"mode", "device", "timeout"},
	"metrics":  {"listen"},
	"console":  {"listen", "cert", "key"},
}

// clusterKeys returns the keys of cluster.toml by table.
func clusterKeys() map[string][]string {
	return map[string][]string{
		"cluster": {"name", "timing", "lease_enforcement", "timing_override", "group_wait_delay", "dynamic_quorum",
			"nodes", "witnesses",
			"fence_policy", "fence_action", "fence", "notify", "balancer", "group"},
		"timing_override": {"heartbeat", "lease", "extended_lease", "max_lease", "suspect_after", "raft_heartbeat",
			"raft_election", "raft_leader_lease"},
		"fence": {"name", "agent", "nodes", "params", "secrets", "method", "level", "delay", "timeout",
			"retries", "retry_delay"},
		"notify": withTypeSpecificKeys([]string{"name", "type", "events", "groups", "secrets", "timeout", "leaderless_after"},
			receiverTypesByKey()),
		"balancer": {"name", "url", "username", "secrets", "ca_file", "members", "drain_session_timeout", "drain_idle_timeout", "drain_request_timeout", "drain_max_requests"},
		"group": {"name", "preferred_owners", "failover_threshold", "failover_period", "auto_failback", "failback_window",
			"retry_period_on_failure", "priority", "anti_affinity", "enforce_anti_affinity", "start_after", "standby",
			"resource", "files"},
		"group.files": {"paths", "exclude", "must_differ", "require_match"},
		"group.resource": withTypeSpecificKeys([]string{"name", "type", "depends_on", "run_on", "possible_owners", "restart_action",
			"restart_threshold", "restart_period", "restart_delay", "pending_timeout", "hung_timeout", "deadlock_timeout",
			"kill_timeout", "persistent_state", "looks_alive_interval", "is_alive_interval", "probe"}, resourceTypesByKey()),
		"group.resource.probe": withTypeSpecificKeys([]string{"name", "type", "level", "interval", "timeout", "fall", "rise"},
			probeTypesByKey()),
	}
}

// tableOrder is the order in which the tables are searched for a misplaced key.
var tableOrder = []string{"node", "tls", "log", "cluster", "group", "group.resource", "group.resource.probe",
	"group.files", "fence", "watchdog", "metrics", "console", "timing_override", "notify", "balancer"}

var tableTitle = map[string]string{
	"node": "the top of the file, before any [table]", "tls": "[tls]", "log": "[log]",
	"cluster": "the top of the file, before any [table]", "timing_override": "[timing_override]",
	"fence": "[[fence]]", "watchdog": "[watchdog]", "metrics": "[metrics]", "console": "[console]",
	"notify": "[[notify]]", "balancer": "[[balancer]]",
	"group": "[[group]]", "group.resource": "[[group.resource]]", "group.resource.probe": "[[group.resource.probe]]",
	"group.files": "[[group.files]]",
}

// typesByKey maps each type-specific key to the types that accept it.
type typesByKey map[string][]string

func (k typesByKey) add(typ string, keys []string) {
	for _, key := range keys {
		k[key] = append(k[key], typ)
	}
}

func resourceTypesByKey() typesByKey {
	f := typesByKey{}
	for _, t := range resources.Types {
		f.add(string(t.Kind), t.Keys)
	}
	return f
}

func probeTypesByKey() typesByKey {
	f := typesByKey{}
	for _, t := range health.Types {
		for _, key := range t.Keys {
			f[key.Name] = append(f[key.Name], string(t.Kind))
		}
	}
	return f
}

// withTypeSpecificKeys returns common followed by the sorted keys of k.
func withTypeSpecificKeys(common []string, f typesByKey) []string {
	return append(common, slices.Sorted(maps.Keys(f))...)
}

var (
	roles          = []cluster.Role{cluster.RoleMember, cluster.RoleWitness}
	logLevels      = []string{"debug", "info", "warn", "error"}
	logFormats     = []string{"text", "json"}
	standbys       = []cluster.Standby{cluster.StandbyCold, cluster.StandbyHot}
	failbacks      = []string{"prevent", "allow"}
	runOns         = []cluster.RunOn{cluster.RunOnOwner, cluster.RunOnEveryNode}
	restartActions = []cluster.RestartAction{cluster.RestartNone, cluster.RestartOnly, cluster.RestartThenFailover,
		cluster.RestartFailoverFirst}
	probeLevels = []health.Level{health.LooksAlive, health.IsAlive}
	priorities  = []int{0, 1000, 2000, 3000}
)

const nameHint = "use 1 to 63 lower-case letters, digits and hyphens, with a letter or digit at both ends"

// CheckName returns an error with a hint if name is not valid for a cluster, node, group or resource.
func CheckName(name string) error {
	if !schema.IsName(name) {
		return fmt.Errorf("%s is not a name: %s", schema.FormatValue(name), nameHint)
	}
	return nil
}

// parseName reads the required key name. what is the kind of object, for the error message.
func parseName(t *schema.Table, what string) string {
	s, ok := t.RequiredStr("name", "give the "+what+" a name")
	if ok && !schema.IsName(s) {
		t.Errorf("name", nameHint, "%s is not a name", schema.FormatValue(s))
	}
	return s
}
