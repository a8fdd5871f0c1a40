package notify

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"text/template"
	"text/template/parse"
	"time"
)

// maxBody bounds what a template writes, in bytes.
const maxBody = 1 << 20

// filled is what a template can use: {{.Title}}, {{.Secret.NAME}}.
type filled struct {
	Message
	Secret map[string]string
}

var functions = template.FuncMap{"json": func(v any) (string, error) {
	b, err := json.Marshal(v)
	return string(b), err
}}

// render fills a template with a message. {{json X}} writes a value as JSON, with its quotes.
func render(text string, m Message, secrets map[string]string) (string, error) {
	t, err := template.New("").Funcs(functions).Option("missingkey=error").Parse(text)
	if err != nil {
		return "", plain(err)
	}
	for _, part := range t.Templates() {
		if err := finite(part.Root); err != nil {
			return "", err
		}
	}
	out := &bounded{}
	if err := t.Execute(out, filled{m, secrets}); err != nil {
		return "", plain(err)
	}
	return out.text.String(), nil
}

// plain removes what a template without a name adds to an error.
func plain(err error) error {
	return errors.New(strings.TrimPrefix(strings.TrimPrefix(err.Error(), "template: "), ":"))
}

var (
	errLoop = errors.New("range, define and template are not possible here: a message has no lists")
	errLong = fmt.Errorf("the template writes more than %d bytes", maxBody)
)

// finite refuses what could run without an end: every node reads the configuration.
func finite(n parse.Node) error {
	switch n := n.(type) {
	case *parse.ListNode:
		if n == nil {
			return nil
		}
		for _, child := range n.Nodes {
			if err := finite(child); err != nil {
				return err
			}
		}
	case *parse.IfNode:
		return errors.Join(finite(n.List), finite(n.ElseList))
	case *parse.WithNode:
		return errors.Join(finite(n.List), finite(n.ElseList))
	case *parse.RangeNode, *parse.TemplateNode:
		return errLoop
	}
	return nil
}

// bounded is a text with a greatest length.
type bounded struct{ text strings.Builder }

func (b *bounded) Write(p []byte) (int, error) {
	if b.text.Len()+len(p) > maxBody {
		return 0, errLong
	}
	return b.text.Write(p)
}

// sample is a message in which every field has a value, with everything that needs quotes in JSON.
func sample() Message {
	return Message{Cluster: "idm", Event: 14, Epoch: 2, Kind: Failover, Severity: Warning, Subject: "group web",
		Time: time.Date(2026, 12, 21, 3, 12, 10, 0, time.UTC), By: "tomcat2",
		Place: Place{Group: "web", Node: "tomcat2", From: "tomcat1", To: "tomcat2"},
		Words: Words{Title: `a "title" \`, What: "what", Clients: "served", Advice: "nothing", Text: "two\n\"lines\"\n"}}
}

// CheckTemplate returns what is wrong with a template of a receiver with these secrets; nil: nothing. A body must be
// JSON if isJSON.
func CheckTemplate(text string, secrets map[string]string, isJSON bool) error {
	values := map[string]string{}
	for name := range secrets {
		values[name] = "secret"
	}
	out, err := render(text, sample(), values)
	if err != nil {
		return err
	}
	if isJSON && text != "" && !json.Valid([]byte(out)) {
		return errors.New("what it writes is not JSON: write a text as {{json .Text}}, without quotes around it")
	}
	return nil
}
