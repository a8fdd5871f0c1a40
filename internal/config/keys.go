package config

import (
	"fmt"
	"strings"

	"hacluster/health"
	"hacluster/internal/base/schema"
	"hacluster/internal/base/secret"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

func nodeSchema() *schema.Schema {
	return &schema.Schema{Name: "had.toml", Root: "node", Keys: nodeKeys(), Order: tableOrder, Title: tableTitle,
		Other: &schema.Schema{Name: "cluster.toml", Root: "cluster", Keys: clusterKeys()}}
}

// removedKeys holds the advice for each key that an earlier cluster.toml, for example in a backup, may contain.
var removedKeys = map[string]string{
	"group.last_resort_delay": `delete the line. To change when a failing service is moved or restarted, ` +
		`write failing_timeout = "5m" or "never"`,
	"group.last_resort_session_delay": "write failing_timeout instead, with the same value",
	"group.resource.unhealthy_timeout": "delete the line. To change when a failing service is restarted, write " +
		`failing_timeout = "5m" or "never" in the [[group]] table`,
	"group.resource.probe.timeout_min": "delete the line. To detect a hang sooner, write a shorter interval",
	"fence_policy": "delete the line. A lost owner that has a fence device is always fenced before its exclusive service " +
		"moves. To turn fencing off, also delete the [[fence]] tables",
}

func clusterSchema() *schema.Schema {
	return &schema.Schema{Name: "cluster.toml", Root: "cluster", Keys: clusterKeys(), Order: tableOrder, Title: tableTitle,
		Other: &schema.Schema{Name: "had.toml", Root: "node", Keys: nodeKeys()}, Secret: secretKeys(),
		Private: []string{"notify.url", "notify.header"}, IsAdminOnly: isAdminOnly, Removed: removedKeys}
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

// Redact is like HideSecrets for readers who are not administrators. It also hides the arguments of commands and removes
// comments. It returns the secrets that it has found.
func Redact(text string) (shown string, values []string) { return clusterSchema().Redact(text) }

// HasHiddenSecrets reports whether HideSecrets or Redact has replaced a value in text.
func HasHiddenSecrets(text string) bool { return clusterSchema().HasPlaceholders(text) }

// isAdminOnly selects the strings that are not meant for passwords, but often contain one.
func isAdminOnly(key, value string, isFirst bool) bool {
	switch key {
	case "group.announce", "notify.command", "group.resource.command", "group.resource.stop", "group.resource.status",
		"group.resource.probe.command":
		return !isFirst
	case "group.resource.start": // For a Windows service, the first element is an argument too.
		return !isFirst || !schema.IsAbs(value)
	case "notify.body":
		return true
	}

	// A parameter with a harmless name can contain a password, for example in mount options or in a URL.
	isParameter := strings.Contains(key, ".params.") || strings.HasPrefix(key, "fence.nodes.")
	return isParameter && len(secret.Labeled(value)) > 0
}

// nodeKeys returns the names of the keys of had.toml by table.
func nodeKeys() map[string][]string { return schema.KeyNames("node", nodeFileKeys()) }

// clusterKeys returns the names of the keys of cluster.toml by table.
func clusterKeys() map[string][]string { return schema.KeyNames("cluster", clusterFileKeys()) }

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

const nameHint = "use 1 to 63 lowercase letters, digits and hyphens, and start and end with a letter or digit"

// CheckName returns an error with a hint if name is not valid for a cluster, node, group or resource.
func CheckName(name string) error {
	if !schema.IsName(name) {
		return fmt.Errorf("%s is not a valid name: %s", schema.FormatValue(name), nameHint)
	}
	return nil
}

// parseName reads the required key name. what is the kind of object, for the error message.
func parseName(t *schema.Table, what string) string {
	s, ok := t.RequiredStr("name", "add a name for the "+what)
	if ok && !schema.IsName(s) {
		t.Errorf("name", nameHint, "%s is not a valid name", schema.FormatValue(s))
	}
	return s
}
