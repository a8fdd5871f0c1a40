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
func checkTypes(next config.Cluster, asked []requirement, owners map[string][]string,
	said map[string]lacks) (warnings []string, err error) {
	var faults []string
	for _, g := range next.Groups {
		for _, r := range g.Resources {
			i, why := slices.Index(asked, requirement{r.Spec.Kind, r.Spec.User}), ""
			var no []string
			for _, node := range owners[g.Name] {
				if a := said[node].Types; i >= 0 && i < len(a) && a[i] != "" {
					no, why = append(no, node), a[i]
				}
			}
			text := fmt.Sprintf("group %s cannot run on %s: %s: %s", g.Name, strings.Join(no, " and "), r.Name, why)
			switch {
			case len(no) == 0:
			case len(no) == len(owners[g.Name]):
				faults = append(faults, text)
			default:
				warnings = append(warnings, text)
			}
		}
	}
	if faults != nil {
		return nil, refuse(faults, "correct the file, and apply it again",
			"no node could run every resource of the configuration")
	}
	return warnings, nil
}
