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

// maxTemplateOutput bounds what a template writes, in bytes.
const maxTemplateOutput = 1 << 20

// templateData is what a template can use: {{.Title}}, {{.Secret.NAME}}.
type templateData struct {
	Message
	Secret map[string]string
}

var templateFuncs = template.FuncMap{"json": func(v any) (string, error) {
	b, err := json.Marshal(v)
	return string(b), err
}}

// renderTemplate fills a template with a message. {{json X}} writes a value as JSON, with its quotes.
func renderTemplate(text string, m Message, secrets map[string]string) (string, error) {
	t, err := template.New("").Funcs(templateFuncs).Option("missingkey=error").Parse(text)
	if err != nil {
		return "", trimTemplateError(err)
	}
	for _, part := range t.Templates() {
		if err := rejectLoops(part.Root); err != nil {
			return "", err
		}
	}
	out := &limitedBuffer{}
	if err := t.Execute(out, templateData{m, secrets}); err != nil {
		return "", trimTemplateError(err)
	}
	return out.text.String(), nil
}

// trimTemplateError removes what a template without a name adds to an error.
func trimTemplateError(err error) error {
	return errors.New(strings.TrimPrefix(strings.TrimPrefix(err.Error(), "template: "), ":"))
}

var (
	errLoop          = errors.New("range, define and template are not possible here: a message has no lists")
	errOutputTooLong = fmt.Errorf("the template writes more than %d bytes", maxTemplateOutput)
)

// rejectLoops refuses what could run without an end: every node reads the configuration.
func rejectLoops(n parse.Node) error {
	switch n := n.(type) {
	case *parse.ListNode:
		if n == nil {
			return nil
		}
		for _, child := range n.Nodes {
			if err := rejectLoops(child); err != nil {
				return err
			}
		}
	case *parse.IfNode:
		return errors.Join(rejectLoops(n.List), rejectLoops(n.ElseList))
	case *parse.WithNode:
		return errors.Join(rejectLoops(n.List), rejectLoops(n.ElseList))
	case *parse.RangeNode, *parse.TemplateNode:
		return errLoop
	}
	return nil
}

// limitedBuffer is a text with a greatest length.
type limitedBuffer struct{ text strings.Builder }

func (b *limitedBuffer) Write(p []byte) (int, error) {
	if b.text.Len()+len(p) > maxTemplateOutput {
		return 0, errOutputTooLong
	}
	return b.text.Write(p)
}

// sampleMessage is a message in which every field has a value, with everything that needs quotes in JSON.
func sampleMessage() Message {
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
	out, err := renderTemplate(text, sampleMessage(), values)
	if err != nil {
		return err
	}
	if isJSON && text != "" && !json.Valid([]byte(out)) {
		return errors.New("what it writes is not JSON: write a text as {{json .Text}}, without quotes around it")
	}
	return nil
}
