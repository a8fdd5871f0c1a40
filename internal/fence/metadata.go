package fence

import (
	"fmt"
	"maps"
	"slices"

	"hacluster/resources/ocf"
)

// Metadata describes the parameters and actions of a fence agent, in the format of OCF agents.
type Metadata struct{ ocf.Metadata }

// parseMetadata parses the output of the action metadata.
func parseMetadata(text []byte) (Metadata, error) {
	m, err := ocf.Parse(text)
	return Metadata{m}, err
}

// Supports reports whether the agent advertises an action that may run on any node.
func (m Metadata) Supports(a Action) bool {
	return slices.ContainsFunc(m.Actions, func(b ocf.Action) bool { return b.Name == string(a) && !b.OnTarget })
}

// canFence reports whether the agent has an action that stops a node.
func (m Metadata) canFence() bool { return m.Supports(Off) || m.Supports(Reboot) }

// reservedParams maps the options that must not be configured to a hint for the user.
var reservedParams = map[string]string{
	"action": "remove it: the cluster decides what to do, see fence_action",
	"option": "remove it: the cluster decides what to do, see fence_action",
	"delay":  "use the key delay of the device",
}

// checkParams returns all errors in the parameters for one node.
func (m Metadata) checkParams(p Params) []error {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(p)) {
		if hint, ok := reservedParams[name]; ok {
			errs = append(errs, fmt.Errorf("parameter %s is not for the configuration: %s", name, hint))
			continue
		}
		known, ok := m.Parameter(name)
		if !ok {
			errs = append(errs, m.unknownParamError(name))
			continue
		}
		if why := known.Check(p[name]); why != "" {
			errs = append(errs, fmt.Errorf("parameter %s: %s", name, why))
		}
	}
	for _, q := range m.Parameters {
		_, set := p[q.Name]
		_, setOld := p[q.Obsoletes]
		if q.Required && !q.Deprecated && !q.HasDefault && !set && !setOld && reservedParams[q.Name] == "" {
			errs = append(errs, fmt.Errorf("parameter %s is required: %s", q.Name, q.Summary))
		}
		if set && setOld && q.Obsoletes != "" {
			errs = append(errs, fmt.Errorf("parameters %s and %s are the same option: keep %s", q.Name, q.Obsoletes, q.Name))
		}
	}
	return errs
}

func (m Metadata) unknownParamError(name string) error {
	if meant := m.SuggestParameter(name); meant != "" {
		return fmt.Errorf("parameter %s is unknown: %s", name, meant)
	}
	return fmt.Errorf("parameter %s is unknown: `%s -o metadata` lists the known ones", name, m.Name)
}
