package apply

import (
	"fmt"
	"slices"
	"strings"

	"hacluster/internal/config"
	"hacluster/resources"
)

// requirement is what the operating system of a node must offer for a resource.
type requirement struct {
	Type resources.Kind `json:"type"`
	User string         `json:"user,omitempty"` // empty: that of the agent
}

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

// checkTypes refuses a resource that no possible owner can run because of its operating system. If some can, there is a
// warning for the others.
func checkTypes(next config.Cluster, requested []requirement, owners map[string][]string,
	responses map[string]preflightResponse) (warnings []string, err error) {
	var problems []string
	for _, g := range next.Groups {
		for _, r := range g.Resources {
			i, why := slices.Index(requested, requirement{r.Spec.Kind, r.Spec.User}), ""
			var unable []string
			for _, node := range owners[g.Name] {
				if a := responses[node].TypeErrors; i >= 0 && i < len(a) && a[i] != "" {
					unable, why = append(unable, node), a[i]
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
		return nil, refuseIfAny(problems, "correct the file, and apply it again",
			"no node could run every resource of the configuration")
	}
	return warnings, nil
}
