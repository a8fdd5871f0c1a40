package config

import (
	"fmt"

	"hacluster/health"
	"hacluster/internal/cluster"
	"hacluster/internal/schema"
	"hacluster/resources"
)

func nodeSchema() *schema.Schema {
	return &schema.Schema{Name: "had.toml", Root: "node", Keys: nodeKeys(), Order: tableOrder, Title: tableTitle,
		Other: &schema.Schema{Name: "cluster.toml", Root: "cluster", Keys: clusterKeys()}}
}

func clusterSchema() *schema.Schema {
	return &schema.Schema{Name: "cluster.toml", Root: "cluster", Keys: clusterKeys(), Order: tableOrder, Title: tableTitle,
		Other: &schema.Schema{Name: "had.toml", Root: "node", Keys: nodeKeys()}, Secret: secretKeys(),
		Private: []string{"notify.url", "notify.header"}}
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
