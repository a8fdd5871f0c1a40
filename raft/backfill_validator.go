package raft

import (
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"slices"

	hraft "github.com/hashicorp/raft"
)

var (
	errNotAppendEntries  = errors.New("the request does not append entries")
	errUnsealed          = errors.New("the request contains an entry that no member has written")
	errOutOfOrder        = errors.New("the entries are not consecutive")
	errReplacesCommitted = errors.New("the request would overwrite a committed entry")
	errNotNeeded         = errors.New("this node needs none of the entries") // An honest witness can cause this.
)

// backfillValidator checks the entries that a witness sends against the log of this member.
type backfillValidator struct {
	raft interface {
		CurrentTerm() uint64
		LastIndex() uint64
		AppliedIndex() uint64
		Leader() hraft.ServerAddress
	}
	readEntry func(index uint64, l *hraft.Log) error
	sealKeys  func() [][]byte // see Config.SealKeys
}

// sanitize validates a request from a witness and returns the version that the library may see. It contains
// only consecutive entries that a member has sealed, names no leader and commits nothing. The library still
// checks that the preceding entry matches.
func (v backfillValidator) sanitize(request any) (*hraft.AppendEntriesRequest, error) {
	req, ok := request.(*hraft.AppendEntriesRequest)
	if !ok {
		return nil, errNotAppendEntries
	}
	keys := v.sealKeys()
	last := hraft.Log{Index: req.PrevLogEntry, Term: req.PrevLogTerm}
	for _, l := range req.Entries {
		//safeguard:witness-overwrites
		if l == nil || l.Index != last.Index+1 || l.Term < last.Term {
			return nil, errOutOfOrder
		}
		//safeguard:witness-writes
		if !hasValidSeal(keys, l) {
			return nil, errUnsealed
		}
		last = hraft.Log{Index: l.Index, Term: l.Term, Type: l.Type, Data: l.Data, Extensions: l.Extensions}
		*l = last // Drop the fields that the seal does not cover.
	}
	firstNew := slices.IndexFunc(req.Entries, func(l *hraft.Log) bool {
		var own hraft.Log
		return v.readEntry(l.Index, &own) != nil || own.Term != l.Term
	})
	if firstNew < 0 || v.raft.Leader() != "" {
		return nil, errNotNeeded
	}
	//safeguard:witness-undoes
	if !v.canReplaceFrom(req.Entries[firstNew].Index, last.Term) {
		return nil, errReplacesCommitted
	}
	return &hraft.AppendEntriesRequest{
		RPCHeader:    hraft.RPCHeader{ProtocolVersion: hraft.ProtocolVersionMax},
		PrevLogEntry: req.PrevLogEntry,
		PrevLogTerm:  req.PrevLogTerm,
		Entries:      req.Entries,
		//safeguard:witness-commits 2 lines
		Term:              max(v.raft.CurrentTerm(), last.Term),
		LeaderCommitIndex: 0,
	}, nil
}

// canReplaceFrom reports whether the log from index on may be replaced with entries that end in term. Stored
// entries may be committed even if this node has not applied them, for example after a restart. Only a newer
// term shows that the cluster continued without them.
func (v backfillValidator) canReplaceFrom(index, term uint64) bool {
	lastIndex := v.raft.LastIndex()
	if index <= v.raft.AppliedIndex() {
		return false
	}
	if index > lastIndex {
		return true // The entries are only appended.
	}
	var last hraft.Log
	if err := v.readEntry(lastIndex, &last); err != nil {
		return false
	}
	return last.Term < term
}

// sealEntry stores one MAC per key in the entry's extensions. The MACs prove that a member wrote the entry.
func sealEntry(keys [][]byte, l *hraft.Log) {
	l.Extensions = nil
	//safeguard:sealed-once
	for _, k := range keys { // A member that missed a key rotation has only the previous key.
		l.Extensions = append(l.Extensions, computeSeal(k, l)...)
	}
}

// hasValidSeal reports whether any of the entry's seals was made with one of the keys.
func hasValidSeal(keys [][]byte, l *hraft.Log) bool {
	if len(l.Extensions) > maxSeals*sealSize {
		return false
	}
	for seal := range slices.Chunk(l.Extensions, sealSize) {
		if slices.ContainsFunc(keys, func(k []byte) bool { return hmac.Equal(seal, computeSeal(k, l)) }) {
			return true
		}
	}
	return false
}

const (
	sealSize = 16 // bytes
	maxSeals = 2  // for the current and the previous key
)

// computeSeal returns a truncated HMAC of the index, term, type and data of an entry.
func computeSeal(key []byte, l *hraft.Log) []byte {
	h := hmac.New(sha256.New, key)
	h.Write(encodeUint64(l.Index))
	h.Write(encodeUint64(l.Term))
	h.Write([]byte{byte(l.Type)})
	h.Write(l.Data)
	return h.Sum(nil)[:sealSize]
}
