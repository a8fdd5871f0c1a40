package cluster

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"
)

// decoders lists every command that this version knows.
var decoders = map[CommandKind]func([]byte) (Command, error){
	CmdInit:            decode[InitCluster],
	CmdConfig:          decode[ApplyConfig],
	CmdNode:            decode[UpsertNode],
	CmdRemoveNode:      decode[RemoveNode],
	CmdReplaceNode:     decode[ReplaceNode],
	CmdKeys:            decode[RotateKeys],
	CmdForce:           decode[ForceQuorum],
	CmdAdmin:           decode[SetNodeAdmin],
	CmdGroupAdmin:      decode[SetGroupAdmin],
	CmdAssign:          decode[Assign],
	CmdConfirm:         decode[RequestConfirmation],
	CmdRelease:         decode[Release],
	CmdReleased:        decode[ConfirmRelease],
	CmdKill:            decode[Kill],
	CmdTakeover:        decode[Takeover],
	CmdManualRestart:   decode[SetManualRestart],
	CmdRestart:         decode[OrderRestart],
	CmdNodeSeen:        decode[SetNodeLost],
	CmdToken:           decode[CreateToken],
	CmdUseToken:        decode[UseToken],
	CmdRevokeToken:     decode[RevokeToken],
	CmdUser:            decode[UpsertUser],
	CmdRemoveUser:      decode[RemoveUser],
	CmdSignOut:         decode[SignOut],
	CmdDrained:         decode[EndDrain],
	CmdRecovery:        decode[RecordRecovery],
	CmdClearFailure:    decode[ClearFailure],
	CmdDurations:       decode[RecordDurations],
	CmdDown:            decode[MarkDown],
	CmdData:            decode[RecordData],
	CmdPermitWrites:    decode[PermitWrites],
	CmdRefused:         decode[MarkRefused],
	CmdAcceptCopy:      decode[AcceptCopy],
	CmdProven:          decode[RecordProven],
	CmdSettle:          decode[Settle],
	CmdMaintenance:     decode[StartMaintenance],
	CmdEndMaintenance:  decode[EndMaintenance],
	CmdRolling:         decode[StartRollingRun],
	CmdTurn:            decode[AdvanceRollingRun],
	CmdFailDeployment:  decode[FailDeployment],
	CmdAllowOlder:      decode[AllowOlderVersions],
	CmdEndRolling:      decode[EndRollingRun],
	CmdEndPatch:        decode[EndPatch],
	CmdTest:            decode[InjectFailure],
	CmdPlan:            decode[SetPlan],
	CmdResolvePlan:     decode[ResolvePlan],
	CmdBlocked:         decode[MarkBlocked],
	CmdFence:           decode[RecordFence],
	CmdNote:            decode[RecordEvent],
	CmdBalancer:        decode[SetBalancerRequest],
	CmdBalancerMembers: decode[RecordBalancerMembers],
	CmdIncident:        decode[UpdateIncidents],
	CmdNotified:        decode[AdvanceReceiver],
	CmdWitnessStore:    decode[SetWitnessStore],
	CmdWitnessBarrier:  decode[WitnessBarrier],
}

// CommandKinds returns the kinds of all commands that this version knows, sorted.
func CommandKinds() []CommandKind { return slices.Sorted(maps.Keys(decoders)) }

func decode[C Command](data []byte) (Command, error) {
	var c C
	err := json.Unmarshal(data, &c)
	return c, err
}

// proposalFields has the fields of Proposal without its JSON methods.
type proposalFields Proposal

// entryHeader is the part of a log entry that is the same for all commands.
type entryHeader struct {
	Kind   CommandKind `json:"kind"`
	Format Format      `json:"format,omitempty"`
	proposalFields
}

// MarshalJSON encodes a proposal as one flat object with its own fields, the kind and the command's fields.
func (p Proposal) MarshalJSON() ([]byte, error) {
	if p.Command == nil {
		return nil, errors.New("proposal has no command")
	}
	header := entryHeader{Kind: p.Kind(), Format: p.Format(), proposalFields: proposalFields(p)}
	fields := map[string]json.RawMessage{}
	for _, part := range []any{p.Command, header} {
		data, err := json.Marshal(part)
		if err != nil {
			return nil, err
		}
		if err := json.Unmarshal(data, &fields); err != nil {
			return nil, err
		}
	}
	return json.Marshal(fields)
}

// UnmarshalJSON decodes a log entry. An unknown kind is not an error: it yields an UnknownCommand. After an error
// about the type of a field, p holds the fields that could be read.
func (p *Proposal) UnmarshalJSON(data []byte) error {
	var header entryHeader
	err := json.Unmarshal(data, &header)
	*p = Proposal(header.proposalFields)
	decodeCommand, known := decoders[header.Kind]
	if err != nil || !known {
		p.Command = UnknownCommand{Name: header.Kind}
		return err
	}
	p.Command, err = decodeCommand(data)
	return err
}
