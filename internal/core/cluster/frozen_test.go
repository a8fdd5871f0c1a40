package cluster

import (
	"encoding/json"
	"reflect"
	"testing"

	"hacluster/test/frozen"
)

// Package raft checks the snapshots, and the effect of the commands.
func TestFrozenCommands(t *testing.T) {
	entries := map[CommandKind]Proposal{}
	for kind, decodeCommand := range decoders {
		empty, err := decodeCommand([]byte("{}"))
		if err != nil {
			t.Fatal(err)
		}
		command := reflect.New(reflect.TypeOf(empty))
		frozen.Fill(command.Interface())
		entries[kind] = Proposal{Command: command.Elem().Interface().(Command)}
	}
	// All commands share the fields of Proposal, so one entry with these fields is enough.
	withHeader := frozen.Sample[Proposal]()
	withHeader.Command = entries[CmdTakeover].Command
	entries[CmdTakeover] = withHeader

	frozen.Value(t, "raft-commands", entries, func(data []byte) (any, error) {
		var decoded map[CommandKind]Proposal
		err := json.Unmarshal(data, &decoded)
		for kind, p := range decoded {
			if _, unknown := p.Command.(UnknownCommand); unknown {
				delete(decoded, kind)
			}
		}
		return decoded, err
	})
}
