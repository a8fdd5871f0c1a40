package resources

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"hacluster/internal/schema"
)

// Agent is an agent of the Open Cluster Framework, with the parameters of one resource.
type Agent struct {
	Name    string            `key:"agent,restart"` // PROVIDER:TYPE, or the absolute path of one of your own
	Params  map[string]string `key:"params,restart"`
	Secrets map[string]string `key:"secrets,restart"` // files whose first line is the value
	Level   int               `key:"check_level"`     // how deep its monitor looks (OCF_CHECK_LEVEL)
}

// AgentProblem is what a node finds wrong with an agent, or with one of its parameters.
type AgentProblem struct {
	Key    string `json:"key"`             // agent, params or secrets
	Param  string `json:"param,omitempty"` // empty: the whole key
	Reason string `json:"reason"`
	Hint   string `json:"hint"`
}

// KindOCF is a service that an agent of the package resource-agents starts, stops and watches.
const KindOCF Kind = "ocf"

var ocfType = Type{Kind: KindOCF, Keys: []string{"agent", "params", "secrets", "check_level", "exclusive"},
	Required: []string{"agent"}, TrackedByName: true,
	// An agent advises its own limits, and starts dozens of programs for an answer.
	Calls: CallPolicy{TimesOutStart: true, TimesOutStop: true, StatusTimeout: 5 * time.Minute, RunningInterval: 10 * time.Second,
		StoppedInterval: time.Minute},
	Parse: func(t *schema.Table, s *Spec) {
		s.Agent = Agent{Name: agentName(t), Params: t.Sub("params").Params("/etc/had/secrets"),
			Secrets: t.StringMap("secrets", schema.ValidateSecretParam), Level: t.Int("check_level", 0, 0, 1000)}
		for name := range s.Agent.Secrets {
			if _, twice := s.Agent.Params[name]; twice {
				t.Errorf("secrets", "remove it from params", "%s is in secrets and in params", name)
			}
		}
		if floats(s.Agent.Name) {
			s.float(t)
		}
	}}

var agentPattern = regexp.MustCompile(`^[A-Za-z0-9_-]+:[A-Za-z0-9._-]+$`)

func agentName(t *schema.Table) string {
	name, ok := t.RequiredStr("agent", `name one of "hactl agent list", like "heartbeat:pgsql"`)
	name = strings.TrimPrefix(name, "ocf:") // as Pacemaker writes it
	if ok && !schema.IsAbs(name) && !agentPattern.MatchString(name) {
		hint := `write it like "heartbeat:pgsql", or the whole path of one of your own`
		if agentPattern.MatchString("heartbeat:" + name) {
			hint = fmt.Sprintf(`write "heartbeat:%s": the provider comes first`, name)
		}
		t.Errorf("agent", hint, "%s is neither PROVIDER:TYPE nor an absolute path", schema.FormatValue(name))
	}
	return name
}

// floats reports an agent whose resource is a floating address.
func floats(agent string) bool {
	return slices.Contains([]string{"heartbeat:IPaddr2", "heartbeat:IPaddr", "heartbeat:IPv6addr"}, agent)
}

// IsAddressAgent reports a resource that is written for an agent and carried out as a floating address: no agent gives its
// address back in time when the node is frozen.
func IsAddressAgent(t *schema.Table, k Kind) bool {
	name, _ := t.Value("agent").(string)
	return k == KindOCF && floats(strings.TrimPrefix(name, "ocf:"))
}

// float takes the address from the parameters of the agent.
func (s *Spec) float(t *schema.Table) {
	const instead = `write type = "address" and address = "10.0.0.5/24" instead of agent and params`
	p := s.Agent.Params
	s.Kind, s.Agent, s.Tickle = KindAddress, Agent{}, true
	for name := range p {
		if !slices.Contains([]string{"ip", "ipv6addr", "cidr_netmask", "nic"}, name) {
			t.Sub("params").Errorf(name, "remove it", "had carries the address itself, and has no such setting")
		}
	}
	text := p["ip"] + p["ipv6addr"]
	if mask := p["cidr_netmask"]; mask != "" {
		if ip := net.ParseIP(mask).To4(); ip != nil { // 255.255.255.0
			ones, _ := net.IPMask(ip).Size()
			mask = fmt.Sprint(ones)
		}
		text += "/" + mask
	}
	prefix, err := netip.ParsePrefix(text)
	reason, hint := "", instead
	if err == nil {
		reason, hint = prefixFault(prefix)
	}
	switch {
	case err != nil && p["cidr_netmask"] == "":
		t.Errorf("params", "add cidr_netmask, like 24; or "+instead, "the address has no prefix length")
	case err != nil:
		t.Errorf("params", instead, "%s is not an address with its prefix length", schema.FormatValue(text))
	case reason != "":
		t.Errorf("params", hint, "%v %s", prefix, reason)
	}
	s.Address, s.Interface = prefix, p["nic"]
}
