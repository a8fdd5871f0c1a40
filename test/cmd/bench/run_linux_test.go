package main

import (
	"encoding/xml"
	"slices"
	"strings"
	"testing"
)

func TestRotate(t *testing.T) {
	for by, want := range []string{"abc", "bca", "cab", "abc"} {
		if got := strings.Join(rotate([]string{"a", "b", "c"}, by), ""); got != want {
			t.Errorf("turned by %d: %s, want %s", by, got, want)
		}
	}
}

func TestOnlyMissingCellsAreMeasured(t *testing.T) {
	p := Plan{Scenarios: []string{PowerCut, OwnerPaused4, LossyNetwork},
		Finished: Runs{{System: HadStandard, Scenario: OwnerPaused4, Round: 1},
			{System: HadStandard, Scenario: PowerCut, Round: 2}}}
	for system, want := range map[string][]string{
		HadStandard:       {PowerCut, LossyNetwork},
		Manual:            {},
		KeepalivedDefault: {PowerCut, OwnerPaused4, LossyNetwork},
		SingleServer:      {OwnerPaused4, LossyNetwork},
	} {
		if got := p.pendingScenarios(system, 1); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", system, got, want)
		}
	}
}

func TestEverySystemHasConstructor(t *testing.T) {
	for _, name := range SystemNames {
		if constructors[name] == nil {
			t.Errorf("nobody makes %s", name)
		}
	}
}

// The input has the format of crm_mon 2.1.
func TestPacemakerReadiness(t *testing.T) {
	const good = `<pacemaker-result>
<nodes>
<node name="tomcat1" online="true" pending="false"/>
<node name="tomcat2" online="true" pending="false"/>
<node name="witness" online="true" pending="false"/>
</nodes>
<resources>
<resource id="vip" role="Started" failed="false"><node name="tomcat1"/></resource>
<clone id="service-clone">
<resource id="service" role="Started" failed="false"><node name="tomcat1"/></resource>
<resource id="service" role="Started" failed="false"><node name="tomcat2"/></resource>
</clone>
</resources>
</pacemaker-result>`
	for what, c := range map[string]struct {
		old, new string
		total    bool
	}{
		"all":            {"", "", true},
		"a node is away": {`name="witness" online="true"`, `name="witness" online="false"`, false},
		"a node is on its way": {`name="tomcat2" online="true" pending="false"`,
			`name="tomcat2" online="true" pending="true"`, false},
		"the service failed": {`<resource id="service" role="Started" failed="false"><node name="tomcat2"/>`,
			`<resource id="service" role="Started" failed="true"><node name="tomcat2"/>`, false},
		"no address": {`id="vip" role="Started"`, `id="vip" role="Stopped"`, false},
	} {
		text := strings.Replace(good, c.old, c.new, 1)
		m := crmStatus{}
		if err := xml.Unmarshal([]byte(text), &m); err != nil {
			t.Fatal(err)
		}
		if reason := m.notReadyReason(); (reason == "") != c.total {
			t.Errorf("%s: %q", what, reason)
		}
	}
}
