// Package httpd reads what an Apache httpd says of the members of its balancers, and has it use a member or not. It
// speaks to the status worker of mod_jk and to the balancer-manager of mod_proxy.
package httpd

import (
	"bytes"
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"strings"
)

// Activation is which requests a balancer gives to a member. The words are those of mod_jk.
type Activation string

const (
	Active   Activation = "active"
	Disabled Activation = "disabled" // only those of sessions that the member has; mod_proxy: drain
	Stopped  Activation = "stopped"  // none
)

// State is what a balancer has found out about a member.
type State string

const (
	OK         State = "ok"
	Busy       State = "busy"     // every connection to it is in use
	Error      State = "error"    // it gets nothing for a while
	Recovering State = "recovers" // it was in error, and the next request tries it
)

// Failed reports that the last request to the member got no answer, whether the balancer is about to try again or not.
func (s State) Failed() bool { return s == Error || s == Recovering }

// Member is one member of a balancer, as one httpd sees it.
type Member struct {
	Balancer       string // its name
	Name           string // of mod_jk's worker; of mod_proxy: its URL
	Route          string // ends the id of a session that belongs to it (jvmRoute)
	Host           string // of its Tomcat
	Port           int    // of the same
	NoReplyTimeout bool   // a request waits for ever for the answer of a Tomcat that hangs
	Activation     Activation
	State          State
	Busy           int    // requests that it answers now
	Requests       uint64 // that it has got, of this and other balancers; restarts with httpd

	proxy bool   // of mod_proxy
	nonce string // with which mod_proxy allows a change; empty: older versions show it to browsers only
}

// ErrNoStatus says that a page is neither of the two.
var ErrNoStatus = errors.New("this is no status of mod_jk or mod_proxy")

// statusPage is what the status pages of both modules have in common. mod_jk writes attributes, mod_proxy elements.
type statusPage struct {
	XMLName   xml.Name
	Balancers []struct {
		Name    string        `xml:"name,attr"`
		URL     string        `xml:"name"` // balancer://NAME
		Nonce   string        `xml:"nonce"`
		Members []jkMember    `xml:"member"`
		Workers []proxyWorker `xml:"workers>worker"`
	} `xml:"balancers>balancer"`
	Result struct { // of mod_jk
		Type    string `xml:"type,attr"`
		Message string `xml:"message,attr"`
	} `xml:"result"`
}

type jkMember struct {
	Name         string `xml:"name,attr"`
	Host         string `xml:"host,attr"`
	Port         int    `xml:"port,attr"`
	ReplyTimeout string `xml:"reply_timeout,attr"` // ms; 0: none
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

// maxMembers bounds the work for a page: its members are compared with each other, also in the act loop.
const maxMembers = 1000

// maxXMLTokens bounds the tags and attributes of a page. Each takes memory, and nested ones a stack as well.
const maxXMLTokens = 100 * maxMembers

// maxMemberTextBytes bounds the texts of one member together, in bytes. They are copied into reports and the status.
const maxMemberTextBytes = 1024

// estimateXMLTokens estimates the tags and attributes of a page, without memory. An attribute has a value or follows a blank.
func estimateXMLTokens(text []byte) int {
	words := 0
	for range bytes.FieldsSeq(text) {
		words++
	}
	return bytes.Count(text, []byte("<")) + max(words, bytes.Count(text, []byte("=")))
}

// Parse reads a status page in XML. Errors: ErrNoStatus, what mod_jk has refused, a page beyond these bounds.
func Parse(text []byte) ([]Member, error) {
	if n := estimateXMLTokens(text); n > maxXMLTokens {
		return nil, fmt.Errorf("the page has %d tags and attributes, more than %d", n, maxXMLTokens)
	}
	d := xml.NewDecoder(bytes.NewReader(text))
	d.Strict = false // mod_proxy does not escape all names
	d.CharsetReader = func(_ string, r io.Reader) (io.Reader, error) { return r, nil }
	var p statusPage
	if err := d.Decode(&p); err != nil || p.XMLName.Local != "status" && p.XMLName.Local != "manager" {
		return nil, ErrNoStatus
	}
	if p.XMLName.Local == "status" && p.Result.Type != "OK" {
		return nil, fmt.Errorf("mod_jk refuses: %.*s", maxMemberTextBytes, cmp.Or(p.Result.Message, "the page has no result"))
	}
	return p.members()
}

func (p statusPage) members() (out []Member, err error) {
	for _, b := range p.Balancers {
		if len(out)+len(b.Members)+len(b.Workers) > maxMembers {
			return nil, fmt.Errorf("the page has more than %d members", maxMembers)
		}
		for _, m := range b.Members {
			out = append(out, Member{Balancer: b.Name, Name: m.Name, Route: m.Route, Host: m.Host, Port: m.Port,
				NoReplyTimeout: m.ReplyTimeout == "0", Busy: m.Busy, Requests: m.Elected, State: parseJKState(m.State),
				Activation: parseJKActivation(m.Activation)})
		}
		for _, m := range b.Workers {
			state, activation := parseProxyStatus(m.Status)
			out = append(out, Member{Balancer: strings.TrimPrefix(b.URL, "balancer://"), Name: m.Name, Route: m.Route,
				Host: m.Host, Port: m.Port, Busy: m.Busy, Requests: m.Elected, State: state, Activation: activation,
				proxy: true, nonce: b.Nonce})
		}
	}
	for _, m := range out {
		if len(m.Balancer)+len(m.Name)+len(m.Route)+len(m.Host)+len(m.nonce) > maxMemberTextBytes {
			return nil, fmt.Errorf("the names of a member on the page are longer than %d bytes", maxMemberTextBytes)
		}
	}
	return out, nil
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
	case "ERR", "ERR/PRB": // in error; one request tries it at this moment
		return Error
	case "ERR/REC", "ERR/FRC":
		return Recovering
	case "OK/BUSY":
		return Busy
	}
	return OK
}

// parseProxyStatus reads the flags of mod_proxy, for example "Init Drn Ok".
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
