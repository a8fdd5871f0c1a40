package raft

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"

	hraft "github.com/hashicorp/raft"
)

// keptHashes is the number of entries by which two logs can differ and still be compared.
const keptHashes = 1 << 14

// hashChain holds the running hash at each of the latest log entries. Snapshots contain it, so it reaches further back
// than the log. The zero value describes an empty log.
type hashChain struct {
	Last   uint64   `json:"last"`   // index of the last entry
	Hashes []uint64 `json:"hashes"` // the last element belongs to Last
	// The remaining fields are explained in votes.History.
	Unilateral uint64 `json:"unilateral"`
	OnlyVoter  string `json:"only_voter,omitempty"`
	Voters     uint64 `json:"voters"`
}

// at returns the running hash at an index, and whether the chain has it.
func (c *hashChain) at(index uint64) (uint64, bool) {
	if index > c.Last || c.Last-index >= uint64(len(c.Hashes)) {
		return 0, index == 0
	}
	return c.Hashes[len(c.Hashes)-1-int(c.Last-index)], true
}

// nextHash extends a running hash by an entry. It detects accidents and not attacks, so 64 bits are enough.
func nextHash(previous uint64, l *hraft.Log) uint64 {
	sum := sha256.Sum256(slices.Concat(encodeUint64(previous), encodeUint64(l.Term), []byte{byte(l.Type)}, l.Data))
	return binary.BigEndian.Uint64(sum[:])
}

// add appends an entry, in place of any different entries from its index on. Such entries were uncommitted, so they
// had no effect on Unilateral and OnlyVoter.
func (c *hashChain) add(l *hraft.Log) {
	previous, continuesChain := c.at(l.Index - 1)
	hash := nextHash(previous, l)
	if stored, _ := c.at(l.Index); !continuesChain || stored == hash {
		return
	}
	c.Hashes, c.Last = append(c.hashesUpTo(l.Index-1), hash), l.Index

	hadOnlyVoter := c.OnlyVoter != ""
	if l.Type == hraft.LogConfiguration {
		c.OnlyVoter, c.Voters = onlyVoterOf(hraft.DecodeConfiguration(l.Data)), l.Index
	}
	if hadOnlyVoter || c.OnlyVoter != "" {
		c.Unilateral = l.Index
	}
}

// hashesUpTo returns at most keptHashes elements of Hashes, which end at an index that is not after Last.
func (c *hashChain) hashesUpTo(index uint64) []uint64 {
	end := max(0, len(c.Hashes)-int(c.Last-index))
	return c.Hashes[max(0, end-keptHashes):end]
}

// contradicts reports whether the chain has another entry at the index of l.
func (c *hashChain) contradicts(l *hraft.Log) bool {
	previous, hasPrevious := c.at(l.Index - 1)
	stored, isStored := c.at(l.Index)
	return hasPrevious && isStored && stored != nextHash(previous, l)
}

// forSnapshot returns a copy of the chain as it was at an index, at which the given configuration was the latest.
func (c *hashChain) forSnapshot(index uint64, servers hraft.Configuration) (hashChain, error) {
	if _, known := c.at(index); !known {
		return hashChain{}, errors.New("the running hash does not cover the last entry of the snapshot")
	}
	return hashChain{Last: index, Hashes: slices.Clone(c.hashesUpTo(index)), Unilateral: min(c.Unilateral, index),
		OnlyVoter: onlyVoterOf(servers), Voters: min(c.Voters, index)}, nil
}

// newChainAt starts the chain of a new incarnation, whose first snapshot ends at index. The error is always nil.
func newChainAt(index uint64, servers hraft.Configuration) (hashChain, error) {
	return hashChain{Last: index, Hashes: []uint64{0}, Unilateral: index, OnlyVoter: onlyVoterOf(servers)}, nil
}

// onlyVoterOf returns "" unless a configuration has exactly one voter.
func onlyVoterOf(c hraft.Configuration) string {
	voters := slices.DeleteFunc(slices.Clone(c.Servers), func(s hraft.Server) bool { return s.Suffrage != hraft.Voter })
	if len(voters) != 1 {
		return ""
	}
	return string(voters[0].ID)
}

// chainedSnapshots gives each new snapshot its hash chain. The state machine cannot do that, because it does not see
// every entry, and so does not know the index of the snapshot.
type chainedSnapshots struct {
	hraft.SnapshotStore
	chainAt func(index uint64, servers hraft.Configuration) (hashChain, error)
}

// chainedSink is what snapshot.Persist receives. A snapshot from the leader already has its chain.
type chainedSink struct {
	hraft.SnapshotSink
	chain func() (hashChain, error)
}

// Create implements hraft.SnapshotStore.
func (s chainedSnapshots) Create(version hraft.SnapshotVersion, index, term uint64, servers hraft.Configuration,
	serversIndex uint64, trans hraft.Transport) (hraft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(version, index, term, servers, serversIndex, trans)
	if err != nil {
		return nil, err
	}
	return chainedSink{sink, func() (hashChain, error) { return s.chainAt(index, servers) }}, nil
}
