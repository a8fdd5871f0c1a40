package apply

import (
	"fmt"
	"slices"
	"strings"

	"hacluster/internal/config"
	"hacluster/resources"
)

// requirement is what a resource needs from the operating system of a node.
type requirement struct {
	Type resources.Kind `json:"type"`
	User string         `json:"user,omitempty"` // empty for the user of the agent
}

// requirementsOf returns the distinct requirements of the resources in c.
func requirementsOf(c config.Cluster) (out []requirement) {
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			if m := (requirement{r.Spec.Kind, r.Spec.User}); !slices.Contains(out, m) {
				out = append(out, m)
			}
		}
	}
	return out
}

// checkTypes refuses a resource whose type no possible owner's operating system supports. If only some owners
// lack support, it returns a warning. owners has the responding possible owners of each group.
func checkTypes(next config.Cluster, requested []requirement, owners map[string][]string,
	responses map[string]preflightResponse) (warnings []string, err error) {
	var problems []string
	for _, g := range next.Groups {
		for _, r := range g.Resources {
			i := slices.Index(requested, requirement{r.Spec.Kind, r.Spec.User})
			why := ""
			var unable []string
			for _, node := range owners[g.Name] {
				if a := responses[node].TypeErrors; i >= 0 && i < len(a) && a[i] != "" {
					unable = append(unable, node)
					why = a[i]
				}
			}
			text := fmt.Sprintf("group %s cannot run on %s: %s: %s", g.Name, strings.Join(unable, " and "), r.Name, why)
			switch {
			case len(unable) == 0:
			case len(unable) == len(owners[g.Name]):
				problems = append(problems, text)
			default:
				warnings = append(warnings, text)
			}
		}
	}
	if problems != nil {
		return nil, refuseIfAny(problems, "correct the listed problems, and try again",
			"the configuration has resources that no node can run")
	}
	return warnings, nil
}
