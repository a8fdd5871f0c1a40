package cluster

import (
	"encoding/json"
	"fmt"
	"reflect"
	"testing"
)

// logEntries has one entry of every kind, with all of its fields, in the format of the Raft log.
var logEntries = map[CommandKind]string{
	CmdInit: `"cluster":"c","id":"i","tokens":{"t":{"hash":"h","node":"b"}}`,
	CmdConfig: `"version":1,"config":"x","policy":{},"lease_enforcement":"gate",` +
		`"changed_groups":["g"],"found_running_on":{"g":["n"]},"renames":[{}],"colocated":[["g","h"]],"restore":{},` +
		`"mirror_sources":{"/a":"n"}`,
	CmdNode:        `"node":"n","node_info":{"id":"i"}`,
	CmdRemoveNode:  `"node":"n","force":true`,
	CmdReplaceNode: `"node":"n","id":"i","node_info":{"id":"j"}`,
	CmdKeys:        `"id":"i"`,
	CmdForce:       `"node":"n","id":"i","complete_copies":["/a"]`,
	CmdAdmin:       `"node":"n","admin":"drain","force":true,"outlasts_run":true,"format":1,"drain":{"timeout_ns":1,"to":"m"}`,
	CmdGroupAdmin:  `"group":"g","resource":"r","node":"n","offline":true`,
	CmdAssign:      `"group":"g","epoch":1,"node":"n","plan":{}`,
	CmdRelease: `"group":"g","epoch":1,"node":"n","counted":true,` +
		`"recovery":{},"trial":{"from":"m"},"rollback":{},"drain":{},"plan":{},"reboot_wait":{},"allow_data_loss":true`,
	CmdReleased:       `"group":"g","epoch":1,"node":"n","vips_were_held":true,"pass_failed":true,"reboot_wait":{}`,
	CmdKill:           `"group":"g","epoch":1`,
	CmdTakeover:       `"group":"g","epoch":1,"node":"n","vips_were_held":true`,
	CmdManualRestart:  `"group":"g","epoch":1,"from":"draining","restart":{"resource":"r","node":"n","epoch":1,"step":"stopping"}`,
	CmdRestart:        `"group":"g","epoch":1,"node":"n","resources":["r"],"recovery":{"moves":1}`,
	CmdNodeSeen:       `"node":"n","lost":true,"graceful":true`,
	CmdToken:          `"id":"i","token":{"hash":"h"}`,
	CmdRevokeToken:    `"id":"i"`,
	CmdUseToken:       `"id":"i","node":"n"`,
	CmdUser:           `"id":"anna","user":{"id":"k"},"replaces_key":"j"`,
	CmdRemoveUser:     `"id":"anna"`,
	CmdSignOut:        `"sign_in":{"account":"k","id":"i","expires":"2026-05-04T12:00:00Z"},"format":2`,
	CmdDrained:        `"group":"g","epoch":1`,
	CmdRecovery:       `"group":"g","epoch":1,"recovery":{"moves":1},"ends_rollback":true`,
	CmdClearFailure:   `"group":"g","node":"n"`,
	CmdDurations:      `"moves":[{"seq":1,"took":{"start_ns":2}}]`,
	CmdDown:           `"groups":{"g":true}`,
	CmdData:           `"group":"g","nodes":["a"]`,
	CmdPermitWrites:   `"group":"g","epoch":1,"boot":"b","records":{"/a":{"declaration":1}}`,
	CmdRefused:        `"group":"g","epoch":1,"is_refused":true`,
	CmdAcceptCopy:     `"group":"g","epoch":1,"node":"n","paths":["/a"]`,
	CmdProven:         `"group":"g","resource":"r","proven":["p"]`,
	CmdSettle:         `"group":"g","index":7`,
	CmdMaintenance:    `"maintenance":{"node":"n","reason":"r"}`,
	CmdEndMaintenance: `"maintenance":{"node":"n"}`,
	CmdRolling:        `"rolling":{"turns":[{"node":"n"}]}`,
	CmdTurn:           `"turn":{"node":"n","step":"free"},"keeps_guesses":true,"format":1`,
	CmdAllowOlder:     `"group":"web","format":1`,
	CmdFailDeployment: `"number":1,"cause":{"code":"deploy-canceled"}`,
	CmdEndPatch:       `"id":"p","failure":{"code":"patch-interrupted"},"resume":true`,
	CmdEndRolling:     `"by":"n"`,
	CmdTest:           `"group":"g","epoch":1,"resource":"r","node":"n"`,
	CmdPlan:           `"group":"g","node":"n","plan":{"to":"n"}`,
	CmdResolvePlan:    `"group":"g","epoch":1,"node":"n","plan":{}`,
	CmdBlocked:        `"group":"g","epoch":1`,
	CmdFence:          `"node":"n","stage":"started"`,
	CmdNote:           `"group":"g","epoch":1,"resource":"r","node":"n","quorum_loss":{"why":"w"}`,
	CmdIncident: `"revision":1,"changes":[{"incident":{"id":1,"code":"node-down"},"transition":"opened"}],` +
		`"first_available":["g"],"planned":{"g":{"from":"2026-05-04T12:00:00Z","planned":true,"cause":{}}},` +
		`"recorded":{"g":{"epoch":1}},"quorum_loss":{"since":"2026-05-04T12:00:00Z","until":"2026-05-04T12:01:00Z"}`,
	CmdBalancer:        `"node":"n","request":"drain"`,
	CmdBalancerMembers: `"node":"n","disabled":true,"members":[{"node":"n"}]`,
	CmdWitnessStore:    `"witness_store":{"id":"s1","location":{"path":"/mnt/witness"},"superseded":[""]}`,
	CmdConfirm:         `"group":"web"`,
	CmdWitnessBarrier:  `"by":"a"`,
	CmdNotified:        `"id":"mail","index":7`,
}

func TestEveryCommandSurvivesEncoding(t *testing.T) {
	if len(logEntries) != len(decoders) {
		t.Errorf("%d sample entries for %d kinds of command", len(logEntries), len(decoders))
	}
	for kind, fields := range logEntries {
		t.Run(string(kind), func(t *testing.T) {
			p := mustDecode(t, fmt.Appendf(nil, `{"kind":%q,"term":3,"reason":{"message":{"code":"why"}},%s}`, kind, fields))
			if p.Kind() != kind || p.Term != 3 || p.Reason.Message.Code != "why" {
				t.Errorf("decoded as %+v", p)
			}
			if _, res := (State{}).Apply(p); res.Unknown {
				t.Fatal(res.Why)
			}
			command := reflect.ValueOf(p.Command)
			for i := range command.NumField() {
				if command.Field(i).IsZero() {
					t.Errorf("field %s was not decoded", command.Type().Field(i).Name)
				}
			}
			data, err := json.Marshal(p)
			if err != nil {
				t.Fatal(err)
			}
			if again := mustDecode(t, data); !reflect.DeepEqual(again, p) {
				t.Errorf("%s decodes to %+v, want %+v", data, again, p)
			}
		})
	}
}

func TestCommandsWithoutFieldsDoNotPanic(t *testing.T) {
	for kind := range decoders {
		State{}.Apply(mustDecode(t, fmt.Appendf(nil, `{"kind":%q}`, kind)))
	}
}

func TestUnknownKindIsRefused(t *testing.T) {
	if _, res := (State{}).Apply(mustDecode(t, []byte(`{"kind":"teleport"}`))); res.Applied || !res.Unknown {
		t.Errorf("got %+v", res)
	}
}

func mustDecode(t *testing.T, data []byte) Proposal {
	t.Helper()
	var p Proposal
	if err := json.Unmarshal(data, &p); err != nil {
		t.Fatal(err)
	}
	return p
}
