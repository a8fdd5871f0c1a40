// Package ocf supports Open Cluster Framework agents, which are scripts that start, stop and monitor one kind
// of service. It lists the installed agents, parses their metadata, validates parameters and interprets exit
// codes. Fence agents use the same metadata format.
package ocf

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/html/charset"

	"hacluster/internal/base/secret"
	"hacluster/internal/base/text"
)

// Metadata is an agent's description of itself (ra-api-1.dtd of resource-agents).
type Metadata struct {
	Name       string      `json:"name"`
	Summary    string      `json:"summary"`
	Text       string      `json:"text"` // long description
	Parameters []Parameter `json:"parameters"`
	Actions    []Action    `json:"actions"`
}

// Parameter is one option of an agent.
type Parameter struct {
	Name       string   `json:"name"`
	Summary    string   `json:"summary"`
	Type       string   `json:"type"` // string, integer, second, boolean, select; others are not checked
	Default    string   `json:"default,omitempty"`
	HasDefault bool     `json:"-"`
	Required   bool     `json:"required,omitempty"`
	Deprecated bool     `json:"deprecated,omitempty"`
	Obsoletes  string   `json:"obsoletes,omitempty"` // the deprecated name of the same option
	Options    []string `json:"options,omitempty"`   // allowed values for type select
}

// Action is one action of an agent.
type Action struct {
	Name     string        `json:"name"`
	OnTarget bool          `json:"-"`                    // fence agents: must run on the target node, as for fence_scsi
	Timeout  time.Duration `json:"timeout_ns,omitempty"` // recommended timeout, or 0
	Depth    string        `json:"depth,omitempty"`      // check level of a monitor action
}

// maxMetadataSize is in bytes. The largest metadata in resource-agents 4.12 has 13 KB.
const maxMetadataSize = 200 << 10

// paramNamePattern matches names that are safe in a key=value line.
var paramNamePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]*$`)

// xmlMetadata mirrors the document. Fence agents have the summary in an attribute.
type xmlMetadata struct {
	XMLName    xml.Name `xml:"resource-agent"`
	Name       string   `xml:"name,attr"`
	Title      string   `xml:"shortdesc,attr"`
	Summary    string   `xml:"shortdesc"`
	Text       string   `xml:"longdesc"`
	Parameters []struct {
		Name       string `xml:"name,attr"`
		Required   string `xml:"required,attr"`
		Deprecated string `xml:"deprecated,attr"`
		Obsoletes  string `xml:"obsoletes,attr"`
		Summary    string `xml:"shortdesc"`
		Content    struct {
			Type    string  `xml:"type,attr"`
			Default *string `xml:"default,attr"`
			Options []struct {
				Value string `xml:"value,attr"`
			} `xml:"option"`
		} `xml:"content"`
	} `xml:"parameters>parameter"`
	Actions []struct {
		Name     string `xml:"name,attr"`
		OnTarget string `xml:"on_target,attr"`
		Timeout  string `xml:"timeout,attr"`
		Depth    string `xml:"depth,attr"`
	} `xml:"actions>action"`
}

// Parse parses the XML metadata of an agent. It skips text before the document, such as interpreter warnings.
func Parse(text []byte) (Metadata, error) {
	if len(text) > maxMetadataSize {
		return Metadata{}, fmt.Errorf("metadata is longer than %d bytes", maxMetadataSize)
	}
	start := bytes.IndexByte(text, '<')
	if start < 0 {
		return Metadata{}, errors.New("metadata is not an XML document")
	}
	var doc xmlMetadata
	d := xml.NewDecoder(bytes.NewReader(text[start:]))
	d.CharsetReader = charset.NewReaderLabel
	if err := d.Decode(&doc); err != nil {
		return Metadata{}, fmt.Errorf("parsing metadata: %w", err)
	}
	m := Metadata{Name: doc.Name, Summary: collapseSpaces(doc.Title + doc.Summary), Text: strings.TrimSpace(doc.Text)}
	for _, p := range doc.Parameters {
		if !paramNamePattern.MatchString(p.Name) {
			return Metadata{}, fmt.Errorf("metadata contains the invalid parameter name %q", p.Name)
		}
		param := Parameter{Name: p.Name, Summary: collapseSpaces(p.Summary), Type: p.Content.Type, Required: parseBool(p.Required),
			Deprecated: parseBool(p.Deprecated), Obsoletes: p.Obsoletes}
		if p.Content.Default != nil {
			param.Default, param.HasDefault = *p.Content.Default, true
		}
		for _, o := range p.Content.Options {
			param.Options = append(param.Options, o.Value)
		}
		if _, twice := m.Parameter(param.Name); !twice {
			m.Parameters = append(m.Parameters, param)
		}
	}
	for _, a := range doc.Actions {
		if a.Name == "" {
			return Metadata{}, errors.New("metadata has an action without a name")
		}
		m.Actions = append(m.Actions, Action{Name: a.Name, OnTarget: parseBool(a.OnTarget), Timeout: parseTimeout(a.Timeout),
			Depth: a.Depth})
	}
	if len(m.Actions) == 0 {
		return Metadata{}, errors.New("metadata lists no actions")
	}
	return m, nil
}

func collapseSpaces(s string) string { return strings.Join(strings.Fields(s), " ") }

func parseBool(s string) bool { return s == "1" || strings.EqualFold(s, "true") }

// parseTimeout parses a duration such as "20s" or a plain number of seconds. It returns 0 for invalid input.
func parseTimeout(s string) time.Duration {
	if _, err := strconv.Atoi(s); err == nil {
		s += "s"
	}
	d, err := time.ParseDuration(s)
	if err != nil || d < 0 {
		return 0
	}
	return d
}

// Parameter returns the named parameter.
func (m Metadata) Parameter(name string) (Parameter, bool) {
	i := slices.IndexFunc(m.Parameters, func(p Parameter) bool { return p.Name == name })
	if i < 0 {
		return Parameter{}, false
	}
	return m.Parameters[i], true
}

// Timeout returns the longest timeout that the agent recommends for an action, or 0 if there is none.
func (m Metadata) Timeout(action string) (longest time.Duration) {
	for _, a := range m.Actions {
		if a.Name == action {
			longest = max(longest, a.Timeout)
		}
	}
	return longest
}

// SuggestParameter returns a "did you mean" hint for an unknown parameter, or "" if no name is similar.
func (m Metadata) SuggestParameter(name string) string {
	return text.DidYouMean(name, m.ParameterNames())
}

// ParameterNames lists the parameters that are not deprecated.
func (m Metadata) ParameterNames() (names []string) {
	for _, p := range m.Parameters {
		if !p.Deprecated {
			names = append(names, p.Name)
		}
	}
	return names
}

// Check returns why a value is invalid for the parameter, or "" if it is valid. The message never contains
// the value of a secret.
func (p Parameter) Check(value string) string {
	shown := strconv.Quote(value)
	if secret.IsSensitiveName(p.Name) {
		shown = "***"
	}
	if strings.ContainsAny(value, "\n\r\x00") {
		return "must not contain a line break or NUL character"
	}
	wanted := p.expectedInstead(value)
	// If the agent's own default violates the declared type, the declaration is wrong.
	typeIsWrong := p.Default != "" && p.expectedInstead(p.Default) != ""
	if wanted == "" || typeIsWrong {
		return ""
	}
	return shown + " is not " + wanted
}

// expectedInstead describes the values that the parameter's type allows. It returns "" if value is one of
// them.
func (p Parameter) expectedInstead(value string) string {
	switch p.Type {
	case "boolean":
		if p.Name == "force_unmount" && value == "safe" { // heartbeat:Filesystem allows this despite the type.
			return ""
		}
		if !slices.Contains([]string{"1", "0", "yes", "no", "on", "off", "true", "false"}, strings.ToLower(value)) {
			return "a boolean (use 1 or 0)"
		}
	case "integer":
		if _, err := strconv.ParseInt(value, 10, 64); err != nil {
			return "a whole number"
		}
	case "second":
		if n, err := strconv.ParseFloat(value, 64); err != nil || !(n >= 0 && n < 1e9) {
			return "a number of seconds"
		}
	case "select":
		if len(p.Options) > 0 && !slices.ContainsFunc(p.Options, func(o string) bool { return strings.EqualFold(o, value) }) {
			return "one of " + strings.Join(p.Options, ", ")
		}
	}
	return ""
}
