package resources

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/schema"
)

// Agent names an Open Cluster Framework (OCF) agent and holds the parameters of one resource.
type Agent struct {
	Name    string            `key:"agent,restart"` // PROVIDER:TYPE, or an absolute path
	Params  map[string]string `key:"params,admin,restart"`
	Secrets map[string]string `key:"secrets,restart"` // maps a parameter to a file whose first line is its value
	Level   int               `key:"check_level"`     // depth of the monitor action (OCF_CHECK_LEVEL)
}

// AgentProblem is a configuration error that a node found in an OCF agent or one of its parameters.
type AgentProblem struct {
	Key    string `json:"key"`             // agent, params or secrets
	Param  string `json:"param,omitempty"` // empty if the problem concerns the whole key
	Reason string `json:"reason"`
	Hint   string `json:"hint"`
}

// KindOCF is a service that an OCF agent starts, stops and monitors.
const KindOCF Kind = "ocf"

var ocfType = Type{
	Kind: KindOCF,
	Keys: []schema.Key{
		{Name: "agent", Type: schema.NonEmptyString, Required: true, Example: `"heartbeat:pgsql"`,
			Doc: `OCF agent as PROVIDER:TYPE, such as "heartbeat:pgsql", or the absolute path of your own OCF agent. ` +
				"`hactl resource agents` lists the installed OCF agents."},
		{Name: "params", Type: schema.Params, Example: `{ pgdata = "/shared/postgresql" }`,
			Doc: "Parameters of the OCF agent. `hactl resource agents AGENT` describes them."},
		{Name: "secrets", Type: schema.MapOf(schema.AbsolutePath), Example: `{ monitor_password = "/etc/had/ocf/pgsql" }`,
			Doc: "Secret parameters of the OCF agent. Each value is the absolute path of a file whose first line is the secret."},
		{Name: "check_level", Type: schema.Integer(0, 1000), Default: 0,
			Doc: "Depth of the monitor action (OCF_CHECK_LEVEL). Many OCF agents support 10 and 20."},
		exclusiveKey,
	},
	TrackedByName: true,
	// An OCF agent recommends its own timeouts, and each monitor action may run dozens of programs.
	Calls: CallPolicy{TimesOutStart: true, TimesOutStop: true, StatusTimeout: 5 * time.Minute, RunningInterval: 10 * time.Second,
		StoppedInterval: time.Minute},
	Parse: func(t *schema.Table, s *Spec) {
		s.Agent = Agent{Name: parseAgentName(t), Params: t.Sub("params").Params("/etc/had/secrets"),
			Secrets: t.StringMap("secrets", schema.ValidateSecretParam), Level: t.Int("check_level", 0, 0, 1000)}
		for name := range s.Agent.Secrets {
			if _, twice := s.Agent.Params[name]; twice {
				t.Errorf("secrets", "remove the parameter from params", "%s is set in both secrets and params", name)
			}
		}
		if managesAddress(s.Agent.Name) {
			s.convertToAddress(t)
		}
	},
}

var agentPattern = regexp.MustCompile(`^[A-Za-z0-9_-]+:[A-Za-z0-9._-]+$`)

func parseAgentName(t *schema.Table) string {
	name, ok := t.RequiredStr("agent", `set an OCF agent such as "heartbeat:pgsql"; hactl resource agents lists them`)
	name = strings.TrimPrefix(name, "ocf:") // Pacemaker's notation has this prefix.
	if ok && !schema.IsAbs(name) && !agentPattern.MatchString(name) {
		hint := `use a name such as "heartbeat:pgsql", or the absolute path of your own OCF agent`
		if agentPattern.MatchString("heartbeat:" + name) {
			hint = fmt.Sprintf(`add the provider, such as "heartbeat:%s"`, name)
		}
		t.Errorf("agent", hint, "%s is neither PROVIDER:TYPE nor an absolute path", schema.FormatValue(name))
	}
	return name
}

// managesAddress reports whether an OCF agent manages a virtual IP.
func managesAddress(agent string) bool {
	return slices.Contains([]string{"heartbeat:IPaddr2", "heartbeat:IPaddr", "heartbeat:IPv6addr"}, agent)
}

// IsAddressAgent reports whether a resource table names an OCF agent for a virtual IP. had manages such an
// address itself, because an OCF agent cannot release it in time when the node hangs.
func IsAddressAgent(t *schema.Table, k Kind) bool {
	name, _ := t.Value("agent").(string)
	return k == KindOCF && managesAddress(strings.TrimPrefix(name, "ocf:"))
}

// convertToAddress turns a resource that names an OCF agent for a virtual IP into a resource of KindAddress.
func (s *Spec) convertToAddress(t *schema.Table) {
	const instead = `use type = "address" and address = "10.0.0.5/24" instead of agent and params`
	params := s.Agent.Params
	s.Kind = KindAddress
	s.Agent = Agent{}
	s.Tickle = true
	for name := range params {
		if !slices.Contains([]string{"ip", "ipv6addr", "cidr_netmask", "nic"}, name) {
			t.Sub("params").Errorf(name, "remove the parameter",
				"is not supported, because had manages the virtual IP itself instead of running this OCF agent")
		}
	}
	text := params["ip"] + params["ipv6addr"]
	if mask := params["cidr_netmask"]; mask != "" {
		if ip := net.ParseIP(mask).To4(); ip != nil { // The mask has the form 255.255.255.0.
			ones, _ := net.IPMask(ip).Size()
			mask = fmt.Sprint(ones)
		}
		text += "/" + mask
	}
	prefix, err := netip.ParsePrefix(text)
	reason, hint := "", instead
	if err == nil {
		reason, hint = validateVIP(prefix)
	}
	switch {
	case err != nil && params["cidr_netmask"] == "":
		t.Errorf("params", "add cidr_netmask, such as 24, or "+instead, "the address has no prefix length")
	case err != nil:
		t.Errorf("params", instead, "%s is not an IP address with a prefix length", schema.FormatValue(text))
	case reason != "":
		t.Errorf("params", hint, "%v %s", prefix, reason)
	}
	s.Address, s.Interface = prefix, params["nic"]
}
