package fence

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"hacluster/resources/ocf"
)

// Supports reports whether the agent advertises an action that may run on any node.
func (a *Agent) Supports(action Action) bool {
	return slices.ContainsFunc(a.Metadata.Actions, func(offered ocf.Action) bool {
		return offered.Name == string(action) && !offered.OnTarget
	})
}

// canFence reports whether the agent has an action that stops a node.
func (a *Agent) canFence() bool { return a.Supports(Off) || a.Supports(Reboot) }

// reservedParams maps the options that must not be configured to a hint for the user.
var reservedParams = map[string]string{
	"action": "remove it, and use fence_action to choose the action",
	"option": "remove it, and use fence_action to choose the action",
	"delay":  "use the key delay of the fence device instead",
}

// checkParams returns all errors in the parameters for one node.
func (a *Agent) checkParams(p Params) []error {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(p)) {
		if hint, ok := reservedParams[name]; ok {
			errs = append(errs, fmt.Errorf("parameter %s is not allowed: %s", name, hint))
			continue
		}
		known, ok := a.Metadata.Parameter(name)
		if !ok {
			errs = append(errs, a.unknownParamError(name))
			continue
		}
		if why := known.Check(p[name]); why != "" {
			errs = append(errs, fmt.Errorf("parameter %s: %s", name, why))
		}
	}
	for _, param := range a.Metadata.Parameters {
		_, set := p[param.Name]
		_, setByOldName := p[param.Obsoletes]
		if mustBeConfigured(param) && !set && !setByOldName {
			errs = append(errs, fmt.Errorf("parameter %s is required: %s", param.Name, param.Summary))
		}
		if set && setByOldName && param.Obsoletes != "" {
			errs = append(errs, fmt.Errorf("parameters %s and %s are the same "+
				"option. Keep only %s", param.Name, param.Obsoletes, param.Name))
		}
	}
	return errs
}

func (a *Agent) unknownParamError(name string) error {
	if meant := a.Metadata.SuggestParameter(name); meant != "" {
		return fmt.Errorf("parameter %s is unknown: %s", name, meant)
	}
	return fmt.Errorf("parameter %s is unknown. To list the parameters, run `%s -o metadata`", name, a.Metadata.Name)
}

// addTarget sets the node's name as nodename if the agent supports that, and as the plug if the agent
// requires one. It keeps configured values.
func (a *Agent) addTarget(p Params, node string) {
	if node == "" {
		return
	}
	isSet := func(name string) bool { _, ok := p[name]; return ok }
	if _, ok := a.Metadata.Parameter("nodename"); ok && !isSet("nodename") {
		p["nodename"] = node
	}
	if isSet("plug") || isSet("port") {
		return
	}
	for _, name := range []string{"plug", "port"} {
		if param, ok := a.Metadata.Parameter(name); ok && param.Required {
			p[name] = node
			return
		}
	}
}

// omitFalseOptions removes the boolean options that are false, because most agents test only whether an option is
// present. An option stays if the agent requires it or turns it on by default.
func (a *Agent) omitFalseOptions(p Params) {
	// Either option for certificates also turns on TLS. Without it, the agent would send the password in clear text.
	_, supportsTLS := a.Metadata.Parameter("ssl")
	if _, isSet := p["ssl"]; supportsTLS && !isSet && (isFalse(p["ssl_insecure"]) || isFalse(p["ssl_secure"])) {
		p["ssl"] = "1"
	}

	for _, param := range a.Metadata.Parameters {
		isOffByDefault := param.Default == "" || isFalse(param.Default)
		if param.Type == "boolean" && isFalse(p[param.Name]) && isOffByDefault && !param.Required {
			delete(p, param.Name)
		}
	}
}

func isFalse(value string) bool {
	return slices.Contains([]string{"0", "no", "off", "false"}, strings.ToLower(value))
}

// mustBeConfigured reports whether the configuration has to supply a value for param.
func mustBeConfigured(param ocf.Parameter) bool {
	if _, isReserved := reservedParams[param.Name]; isReserved {
		return false
	}
	return param.Required && !param.Deprecated && !param.HasDefault
}
