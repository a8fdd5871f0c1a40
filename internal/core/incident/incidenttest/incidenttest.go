// Package incidenttest helps to test code that raises conditions.
package incidenttest

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
)

var (
	optionalPart = regexp.MustCompile(`\[\[.*?\]\]`)
	placeholder  = regexp.MustCompile(`\{(\w+)`)
)

// Lines returns "CODE: summary. Cause. Remedy." for each condition. It fails the test if a condition has no catalog
// entry, or lacks an argument that its entry needs. An empty node, group or resource in the subject gets a default,
// because the agent fills these in later.
func Lines(t testing.TB, conditions []incident.Condition) []string {
	t.Helper()
	var lines []string
	for _, c := range conditions {
		kind, known := catalog.Lookup(c.Code)
		if !known {
			t.Errorf("condition %s has no catalog entry", c.Code)
		}
		s := &c.Subject
		s.Node, s.Group, s.Resource = cmp.Or(s.Node, "NODE"), cmp.Or(s.Group, "GROUP"), cmp.Or(s.Resource, "RESOURCE")
		inSubject := map[string]bool{"node": true, "group": true, "resource": true, "name": s.Name != ""}
		required := optionalPart.ReplaceAllString(kind.Summary+kind.Resolved+kind.Cause+kind.Remedy, "")
		for _, match := range placeholder.FindAllStringSubmatch(required, -1) {
			if name := match[1]; !inSubject[name] && c.Args[name] == "" {
				t.Errorf("condition %s lacks the argument %s", c.Code, name)
			}
		}
		d := incident.Incident{Condition: c}.Describe(time.Time{}, nil)
		lines = append(lines, fmt.Sprintf("%s: %s. %s %s", d.Code, d.Summary, d.Cause, d.Remedy))
	}
	return lines
}

// Text joins the Lines of the conditions.
func Text(t testing.TB, conditions []incident.Condition) string {
	t.Helper()
	return strings.Join(Lines(t, conditions), "\n")
}
