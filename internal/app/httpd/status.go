// Package httpd reads and changes the state of load balancer members in Apache httpd. It supports the status
// worker of mod_jk and the balancer-manager of mod_proxy.
package httpd

import (
	"bytes"
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"golang.org/x/net/html/charset"
)

// Activation determines which requests a member gets. The terms are those of mod_jk.
type Activation string

const (
	Active   Activation = "active"
	Disabled Activation = "disabled" // Existing sessions only. mod_proxy calls this "drain".
	Stopped  Activation = "stopped"  // No requests.
)

// State is the health of a member as observed by httpd.
type State string

const (
	OK         State = "ok"
	Busy       State = "busy"     // All connections to the member are in use.
	Error      State = "error"    // The member has failed and gets no requests for a while.
	Recovering State = "recovers" // The member has failed, and the next request retries it.
)

// Failed reports whether the last request to the member failed, even if a retry is due.
func (s State) Failed() bool { return s == Error || s == Recovering }

// Member is one member of a balancer, as one httpd sees it.
type Member struct {
	Balancer       string // The name of the balancer.
	Name           string // The worker name (mod_jk) or URL (mod_proxy).
	Route          string // The suffix of the member's session IDs (jvmRoute).
	Host           string
	Address        string // The IP address to which mod_jk has resolved Host. Empty for mod_proxy.
	Port           int
	NoReplyTimeout bool   // mod_jk waits forever for a hung Tomcat.
	RedirectTarget bool   // mod_jk uses this member when no other is usable, even if this member is Disabled.
	NotSticky      bool   // The balancer ignores the routes in session IDs.
	SessionCookie  string // The cookie by which mod_proxy routes. mod_jk does not report it.
	Activation     Activation
	State          State
	Busy           int    // The number of requests in flight.
	Requests       uint64 // Requests since httpd started, across all balancers.

	proxy bool   // The member belongs to mod_proxy, not mod_jk.
	nonce string // mod_proxy's token for changes. Older versions omit it from the XML.
}

// IsInRotation reports whether the member gets new sessions, at least when no other member is usable. That includes
// the hot spare of mod_jk, which is a disabled member that another member names in "redirect".
func (m Member) IsInRotation() bool {
	return m.Activation == Active || m.Activation == Disabled && m.RedirectTarget
}

// ErrNoStatus means that a response is not an XML status page of either module.
var ErrNoStatus = errors.New("the response is not a mod_jk or mod_proxy status page")

// statusPage decodes the XML of both modules. mod_jk uses attributes, and mod_proxy uses elements.
type statusPage struct {
	XMLName   xml.Name
	Balancers []struct {
		Name    string        `xml:"name,attr"`
		URL     string        `xml:"name"` // balancer://NAME
		Nonce   string        `xml:"nonce"`
		Sticky  string        `xml:"sticky_session,attr"` // mod_jk only.
		Cookie  string        `xml:"stickysession"`       // mod_proxy only.
		Members []jkMember    `xml:"member"`
		Workers []proxyWorker `xml:"workers>worker"`
	} `xml:"balancers>balancer"`
	Result struct { // mod_jk only.
		Type    string `xml:"type,attr"`
		Message string `xml:"message,attr"`
	} `xml:"result"`
}

type jkMember struct {
	Name         string `xml:"name,attr"`
	Host         string `xml:"host,attr"`
	Address      string `xml:"address,attr"` // IP:PORT, without brackets around an IPv6 address.
	Redirect     string `xml:"redirect,attr"`
	Domain       string `xml:"domain,attr"`
	Port         int    `xml:"port,attr"`
	ReplyTimeout string `xml:"reply_timeout,attr"` // In milliseconds; "0" means no timeout.
	Route        string `xml:"route,attr"`
	Activation   string `xml:"activation,attr"`
	State        string `xml:"state,attr"`
	Busy         int    `xml:"busy,attr"`
	Elected      uint64 `xml:"elected,attr"`
}

type proxyWorker struct {
	Name    string `xml:"name"`
	Host    string `xml:"hostname"`
	Port    int    `xml:"port"`
	Route   string `xml:"route"`
	Status  string `xml:"status"`
	Busy    int    `xml:"busy"`
	Elected uint64 `xml:"elected"`
}

// maxMembers limits the CPU time that a page can cost. Members are compared pairwise, even in the reconcile
// loop.
const maxMembers = 1000

// maxXMLTokens limits the tags and attributes of a page. Each costs memory, and nested tags also cost stack.
const maxXMLTokens = 100 * maxMembers

// maxMemberTextBytes limits the total length of a member's strings, which are copied into reports and the
// status.
const maxMemberTextBytes = 1024

// estimateXMLTokens estimates the number of tags and attributes without allocating. Every attribute either
// has an equals sign or follows white space.
func estimateXMLTokens(text []byte) int {
	words := 0
	for range bytes.FieldsSeq(text) {
		words++
	}
	return bytes.Count(text, []byte("<")) + max(words, bytes.Count(text, []byte("=")))
}

// Parse returns the members on an XML status page. It returns ErrNoStatus for any other page. It also fails
// if mod_jk reports an error or the page exceeds a size limit.
func Parse(text []byte) ([]Member, error) {
	if n := estimateXMLTokens(text); n > maxXMLTokens {
		return nil, fmt.Errorf("the status page has %d tags and attributes, which exceeds the limit of %d", n, maxXMLTokens)
	}
	d := xml.NewDecoder(bytes.NewReader(text))
	d.Strict = false // mod_proxy does not escape all names.
	d.CharsetReader = charset.NewReaderLabel
	var p statusPage
	if err := d.Decode(&p); err != nil {
		return nil, ErrNoStatus
	}
	isJK, isProxy := p.XMLName.Local == "status", p.XMLName.Local == "manager"
	if !isJK && !isProxy {
		return nil, ErrNoStatus
	}
	if isJK && p.Result.Type != "OK" {
		return nil, fmt.Errorf("mod_jk returned an error: %.*s", maxMemberTextBytes, cmp.Or(p.Result.Message, "the status page contains no result"))
	}
	return p.members()
}

// members converts the entries of either module to Members and enforces the size limits.
func (p statusPage) members() (out []Member, err error) {
	for _, b := range p.Balancers {
		if len(out)+len(b.Members)+len(b.Workers) > maxMembers {
			return nil, fmt.Errorf("the status page has more than %d members", maxMembers)
		}
		redirect := firstRedirect(b.Members)
		for _, m := range b.Members {
			out = append(out, Member{Balancer: b.Name, Name: m.Name, Route: m.Route, Host: m.Host, Port: m.Port,
				NoReplyTimeout: m.ReplyTimeout == "0", Busy: m.Busy, Requests: m.Elected, State: parseJKState(m.State),
				NotSticky:  strings.EqualFold(b.Sticky, "false"),
				Activation: parseJKActivation(m.Activation), Address: parseJKAddress(m.Address),
				RedirectTarget: redirect != "" && (redirect == m.Route || redirect == m.Domain)})
		}
		cookie, _, _ := strings.Cut(b.Cookie, "|") // The second name is that of a URL parameter.
		if cookie == "(None)" {
			cookie = ""
		}
		for _, m := range b.Workers {
			state, activation := parseProxyStatus(m.Status)
			out = append(out, Member{Balancer: strings.TrimPrefix(b.URL, "balancer://"), Name: m.Name, Route: m.Route,
				Host: m.Host, Port: m.Port, Busy: m.Busy, Requests: m.Elected, State: state, Activation: activation,
				NotSticky: cookie == "", SessionCookie: cookie, proxy: true, nonce: b.Nonce})
		}
	}
	for _, m := range out {
		if len(m.Balancer)+len(m.Name)+len(m.Route)+len(m.Host)+len(m.SessionCookie)+len(m.nonce) > maxMemberTextBytes {
			return nil, fmt.Errorf("the names of a member on the status page exceed %d bytes", maxMemberTextBytes)
		}
	}
	return out, nil
}

// firstRedirect returns the route or domain that gets new sessions when no active member is usable, or "". For
// requests without a session, mod_jk follows only the first redirect of a balancer.
func firstRedirect(members []jkMember) string {
	if i := slices.IndexFunc(members, func(m jkMember) bool { return m.Redirect != "" }); i >= 0 {
		return members[i].Redirect
	}
	return ""
}

// parseJKAddress returns the IP address in mod_jk's IP:PORT, or "" if mod_jk has not resolved the host.
func parseJKAddress(s string) string {
	ip := net.ParseIP(s[:max(0, strings.LastIndex(s, ":"))])
	if ip == nil || ip.IsUnspecified() {
		return ""
	}
	return ip.String()
}

func parseJKActivation(s string) Activation {
	switch s {
	case "DIS":
		return Disabled
	case "STP":
		return Stopped
	}
	return Active
}

func parseJKState(s string) State {
	switch s {
	case "ERR", "ERR/PRB": // PRB means that a retry is in progress.
		return Error
	case "ERR/REC", "ERR/FRC":
		return Recovering
	case "OK/BUSY":
		return Busy
	}
	return OK
}

// parseProxyStatus interprets the status flags of mod_proxy, such as "Init Drn Ok".
func parseProxyStatus(flags string) (s State, a Activation) {
	s, a = OK, Active
	for f := range strings.FieldsSeq(flags) {
		switch f {
		case "Err", "HcFl":
			s = Error
		case "Drn":
			if a == Active {
				a = Disabled
			}
		case "Dis", "Stop":
			a = Stopped
		}
	}
	return s, a
}
