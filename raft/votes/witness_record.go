package votes

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"hacluster/internal/core/cluster"
)

// witnessRecordFormat is the version of the encoding of WitnessRecord.
const witnessRecordFormat = 1

// WitnessRecord is the value in the witness store. Members are identified by cluster.NodeState.ID, so a machine that
// was replaced cannot acquire the vote under its old name.
type WitnessRecord struct {
	Format      int    `json:"format"`
	Store       string `json:"store"`       // cluster.WitnessStore.ID
	Incarnation string `json:"incarnation"` // cluster.State.Incarnation
	// Generation grows with every write, so no value is stored twice.
	Generation uint64 `json:"generation"`
	// Members may acquire the vote while it is free. The list is sorted.
	Members []string `json:"members"`
	// Holder is the only member that may acquire the vote, or "" if the vote is free. It never expires.
	Holder string `json:"holder,omitempty"`
	// Index is a committed Raft index. A member whose log is shorter was restored from a backup, and must not acquire
	// the vote.
	Index uint64 `json:"index"`
}

// NewWitnessRecord returns the record that must be in a store before cluster.SetWitnessStore is proposed.
func NewWitnessRecord(st cluster.State, store cluster.WitnessStore) WitnessRecord {
	return WitnessRecord{Format: witnessRecordFormat, Store: store.ID, Incarnation: st.Incarnation, Generation: 1,
		Members: memberIDs(st)}
}

// Encode returns the bytes to store.
func (r WitnessRecord) Encode() []byte {
	data, _ := json.Marshal(r) // The type has only strings and numbers.
	return append(data, '\n')
}

// DecodeWitnessRecord parses the result of Encode. It fails for any other content, and for a newer format.
func DecodeWitnessRecord(data []byte) (WitnessRecord, error) {
	var r WitnessRecord
	if err := json.Unmarshal(data, &r); err != nil {
		return WitnessRecord{}, fmt.Errorf("the record is damaged: %w", err)
	}
	if r.Format > witnessRecordFormat {
		return WitnessRecord{}, fmt.Errorf("the record has format %d, which requires a newer version of had", r.Format)
	}
	if r.Format != witnessRecordFormat || r.Store == "" || r.Generation == 0 {
		return WitnessRecord{}, errors.New("the record is incomplete")
	}
	return r, nil
}

// memberIDs returns the sorted identities of the members.
func memberIDs(st cluster.State) (ids []string) {
	for _, name := range st.Members() {
		ids = append(ids, st.Nodes[name].ID)
	}
	slices.Sort(ids)
	return ids
}
