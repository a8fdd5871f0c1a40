// Package ocf knows the agents of the Open Cluster Framework: scripts that start, stop and watch one kind of service.
// It finds those of this machine, reads what they say about themselves, and checks the parameters of a resource with
// that. Fence agents describe themselves in the same way.
package ocf

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/secret"
	"hacluster/internal/text"
)

// Metadata is an agent's description of itself (ra-api-1.dtd of resource-agents).
type Metadata struct {
	Name       string      `json:"name"`
	Summary    string      `json:"summary"`
	Text       string      `json:"text"` // in full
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
	Options    []string `json:"options,omitempty"`   // of a select
}

// Action is one action of an agent.
type Action struct {
	Name     string        `json:"name"`
	OnTarget bool          `json:"-"`                    // fence agents: must run on the node it is about, as fence_scsi
	Timeout  time.Duration `json:"timeout_ns,omitempty"` // that the agent advises; 0: none
	Depth    string        `json:"depth,omitempty"`      // of a monitor
}

// maxMetadata bounds what is parsed, in bytes; the longest of resource-agents 4.12 has 13 KB.
const maxMetadata = 200 << 10

// paramName is what can be written as key=value on one line.
var paramName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]*$`)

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

// Parse parses what an agent prints about itself. Text before the document, such as a warning of the interpreter, is
// skipped.
func Parse(text []byte) (Metadata, error) {
	if len(text) > maxMetadata {
		return Metadata{}, fmt.Errorf("metadata is longer than %d bytes", maxMetadata)
	}
	start := bytes.IndexByte(text, '<')
	if start < 0 {
		return Metadata{}, errors.New("metadata is no XML document")
	}
	var x xmlMetadata
	d := xml.NewDecoder(bytes.NewReader(text[start:]))
	d.CharsetReader = func(_ string, r io.Reader) (io.Reader, error) { return r, nil } // names and types are ASCII anyway
	if err := d.Decode(&x); err != nil {
		return Metadata{}, fmt.Errorf("parsing metadata: %w", err)
	}
	m := Metadata{Name: x.Name, Summary: fold(x.Title + x.Summary), Text: strings.TrimSpace(x.Text)}
	for _, p := range x.Parameters {
		if !paramName.MatchString(p.Name) {
			return Metadata{}, fmt.Errorf("metadata has a parameter %q, which cannot be a name", p.Name)
		}
		q := Parameter{Name: p.Name, Summary: fold(p.Summary), Type: p.Content.Type, Required: truth(p.Required),
			Deprecated: truth(p.Deprecated), Obsoletes: p.Obsoletes}
		if p.Content.Default != nil {
			q.Default, q.HasDefault = *p.Content.Default, true
		}
		for _, o := range p.Content.Options {
			q.Options = append(q.Options, o.Value)
		}
		if _, twice := m.Parameter(q.Name); !twice {
			m.Parameters = append(m.Parameters, q)
		}
	}
	for _, a := range x.Actions {
		if a.Name == "" {
			return Metadata{}, errors.New("metadata has an action without a name")
		}
		m.Actions = append(m.Actions, Action{Name: a.Name, OnTarget: truth(a.OnTarget), Timeout: duration(a.Timeout),
			Depth: a.Depth})
	}
	if len(m.Actions) == 0 {
		return Metadata{}, errors.New("metadata lists no actions")
	}
	return m, nil
}

func fold(s string) string { return strings.Join(strings.Fields(s), " ") }

func truth(s string) bool { return s == "1" || strings.EqualFold(s, "true") }

// duration reads a time as agents write it: 20s, or seconds without a unit; 0: it is neither.
func duration(s string) time.Duration {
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

// Timeout is the longest time that the agent advises for an action; 0: none.
func (m Metadata) Timeout(action string) (longest time.Duration) {
	for _, a := range m.Actions {
		if a.Name == action {
			longest = max(longest, a.Timeout)
		}
	}
	return longest
}

// SuggestParameter advises what to write instead of an unknown parameter; empty: none has a similar name.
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

// Check tests a value against the type, and returns what is wrong; empty: nothing. The value of a secret is not
// repeated.
func (p Parameter) Check(value string) string {
	shown := strconv.Quote(value)
	if secret.IsSensitiveName(p.Name) {
		shown = "***"
	}
	if strings.ContainsAny(value, "\n\r\x00") {
		return "has a line break or NUL, which would begin another option"
	}
	wanted := p.wants(value)
	if wanted == "" || p.Default != "" && p.wants(p.Default) != "" { // the agent does not keep to its own type
		return ""
	}
	return shown + " is not " + wanted
}

// wants says what a value should be; empty: it is that.
func (p Parameter) wants(value string) string {
	switch p.Type {
	case "boolean":
		if p.Name == "force_unmount" && value == "safe" { // heartbeat:Filesystem says so in its long description only
			return ""
		}
		if !slices.Contains([]string{"1", "0", "yes", "no", "on", "off", "true", "false"}, strings.ToLower(value)) {
			return "a boolean: write 1 or 0"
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
