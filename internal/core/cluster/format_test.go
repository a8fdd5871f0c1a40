package cluster

import (
	"encoding/json"
	"testing"
)

type extension struct {
	Paths []string `json:"paths,omitempty" format:"1"`
}

type extendedCommand struct {
	RequestConfirmation
	Nested map[string][]*extension `json:"nested"`
}

func TestEntryHasAHigherFormatOnlyIfItUsesANewField(t *testing.T) {
	for _, tc := range []struct {
		value *extension
		want  Format
	}{
		{nil, Format20},
		{&extension{Paths: []string{}}, Format20},
		{&extension{Paths: []string{"shop.war"}}, Format21},
	} {
		data, err := json.Marshal(Proposal{Command: extendedCommand{Nested: map[string][]*extension{"web": {tc.value}}}})
		if err != nil {
			t.Fatal(err)
		}
		var header entryHeader
		if err := json.Unmarshal(data, &header); err != nil || header.Format != tc.want {
			t.Errorf("%s has format %d (%v), want %d", data, header.Format, err, tc.want)
		}
	}
}

func TestNodeWithoutAReportCountsAsThePreviousVersion(t *testing.T) {
	s := State{Nodes: map[string]NodeState{"a": {}, "witness": {Role: RoleWitness}}}
	reports := map[string]Report{"a": {Version: "new", Format: OldestPeerFormat + 1}}
	check := func(format Format, want string) {
		t.Helper()
		if got := s.FindOlderNode(format, func(node string) Report { return reports[node] }); got != want {
			t.Errorf("the node that lacks format %d is %q, want %q", format, got, want)
		}
	}
	check(OldestPeerFormat, "")
	check(OldestPeerFormat+1, "witness")

	reports["witness"] = Report{Version: "v2.0.0"}
	check(Format20, "")
	check(Format21, "witness")
}
