package notify

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"text/template"
	"text/template/parse"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
)

// maxTemplateOutput limits the output of a template, in bytes.
const maxTemplateOutput = 1 << 20

// templateData is what a template can refer to, such as {{.Title}} or {{.Secret.NAME}}.
type templateData struct {
	Message
	Secret map[string]string
}

// Group is short for {{.Subject.Group}}.
func (d templateData) Group() string { return d.Subject.Group }

// Node is short for {{.Subject.Node}}.
func (d templateData) Node() string { return d.Subject.Node }

// renderTemplate executes a template on a message. {{json X}} writes a value as JSON, including quotes.
func renderTemplate(text string, m Message, secrets map[string]string) (string, error) {
	t, err := template.New("").Funcs(newTemplateFuncs()).Option("missingkey=error").Parse(text)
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

// trimTemplateError removes the prefix that text/template adds for an unnamed template.
func trimTemplateError(err error) error {
	return errors.New(strings.TrimPrefix(strings.TrimPrefix(err.Error(), "template: "), ":"))
}

var (
	errLoop          = errors.New("the actions range, define and template are not supported")
	errOutputTooLong = fmt.Errorf("the output of the template is longer than %d bytes", maxTemplateOutput)
)

// rejectLoops returns errLoop for constructs that could run forever. Every node executes the templates when
// it validates the configuration.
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

// limitedBuffer is a writer that accepts at most maxTemplateOutput bytes.
type limitedBuffer struct{ text strings.Builder }

func (b *limitedBuffer) Write(p []byte) (int, error) {
	if b.text.Len()+len(p) > maxTemplateOutput {
		return 0, errOutputTooLong
	}
	return b.text.Write(p)
}

// sampleMessage returns a message for validating templates. It contains characters that JSON must escape.
func sampleMessage() Message {
	at := time.Date(2026, 12, 21, 3, 12, 10, 0, time.UTC)
	return Message{
		Cluster: "idm", Event: 14, Kind: Kind(catalog.CategoryFailover), DedupKey: "idm/group-failed-over/3", Time: at,
		By: "tomcat2", Epoch: 2, From: "tomcat1", To: "tomcat2",
		Description: incident.Description{
			ID: 3, Code: catalog.GroupFailedOver, Severity: catalog.Warning, Subject: incident.Subject{Group: "web"},
			Start: at, Summary: `a "summary"`, Cause: `a "cause"`, Remedy: `a "remedy"`,
		},
		Impact: ImpactUnknown, Clients: "Unknown.", Title: `a "title" \`, Text: "two\n\"lines\"\n",
	}
}

// CheckTemplate executes a template on a sample message and returns any error. Only the keys of secrets are
// used. If isJSON is set, the output must be valid JSON.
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
		return errors.New("the output of the template is not valid JSON (insert text as {{json .Text}}, without quotes around it)")
	}
	return nil
}
