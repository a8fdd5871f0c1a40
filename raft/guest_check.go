package raft

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"

	hraft "github.com/hashicorp/raft"
)

var (
	errRequest  = errors.New("it asks for something else than to take entries")
	errUnsealed = errors.New("it sends an entry that no member has written")
	errOrder    = errors.New("its entries do not follow each other")
	errUndone   = errors.New("it would replace a decision")
	errNeedless = errors.New("this node needs none of its entries") // An honest witness can cause this.
)

// backfillValidator checks the entries that a witness sends against the log of this member.
type Member struct {
	Raft interface {
		CurrentTerm() uint64
		LastIndex() uint64
		AppliedIndex() uint64
		Leader() hraft.ServerAddress
	}
	Read  func(index uint64, l *hraft.Log) error
	Seals func() [][]byte // see Config.SealKeys
}

// sanitize validates a request from a witness and returns the version that the library may see. It contains
// only consecutive entries that a member has sealed, names no leader and commits nothing. The library still
// checks that the preceding entry matches.
func (m Member) Check(request any) (*hraft.AppendEntriesRequest, error) {
	req, ok := request.(*hraft.AppendEntriesRequest)
	if !ok {
		return nil, errRequest
	}
	keys, last := m.Seals(), hraft.Log{Index: req.PrevLogEntry, Term: req.PrevLogTerm}
	for _, l := range req.Entries {
		//safeguard:witness-overwrites
		if l == nil || l.Index != last.Index+1 || l.Term < last.Term {
			return nil, errOrder
		}
		//safeguard:witness-writes
		if !sealed(keys, l) {
			return nil, errUnsealed
		}
		last = hraft.Log{Index: l.Index, Term: l.Term, Type: l.Type, Data: l.Data, Extensions: l.Extensions}
		*l = last // Drop the fields that the seal does not cover.
	}
	i := slices.IndexFunc(req.Entries, func(l *hraft.Log) bool {
		var own hraft.Log
		return m.Read(l.Index, &own) != nil || own.Term != l.Term
	})
	if i < 0 || m.Raft.Leader() != "" {
		return nil, errNeedless
	}
	//safeguard:witness-undoes
	if !m.replaceable(req.Entries[i].Index, last.Term) {
		return nil, errUndone
	}
	//safeguard:witness-commits
	term, commit := max(m.Raft.CurrentTerm(), last.Term), uint64(0)
	return &hraft.AppendEntriesRequest{RPCHeader: hraft.RPCHeader{ProtocolVersion: hraft.ProtocolVersionMax}, Term: term,
		PrevLogEntry: req.PrevLogEntry, PrevLogTerm: req.PrevLogTerm, Entries: req.Entries, LeaderCommitIndex: commit}, nil
}

// canReplaceFrom reports whether the log from index on may be replaced with entries that end in term. Stored
// entries may be committed even if this node has not applied them, for example after a restart. Only a newer
// term shows that the cluster continued without them.
func (m Member) replaceable(index, term uint64) bool {
	var own hraft.Log
	end := m.Raft.LastIndex()
	return index > m.Raft.AppliedIndex() && (index > end || m.Read(end, &own) == nil && own.Term < term)
}

// sealEntry stores one MAC per key in the entry's extensions. The MACs prove that a member wrote the entry.
func Seal(keys [][]byte, l *hraft.Log) {
	l.Extensions = nil
	//safeguard:sealed-once
	for _, k := range keys { // A member that missed a key rotation has only the previous key.
		l.Extensions = append(l.Extensions, sealOf(k, l)...)
	}
}

// hasValidSeal reports whether any of the entry's seals was made with one of the keys.
func sealed(keys [][]byte, l *hraft.Log) bool {
	if len(l.Extensions) > mostSeals*sealSize {
		return false
	}
	for seal := range slices.Chunk(l.Extensions, sealSize) {
		if slices.ContainsFunc(keys, func(k []byte) bool { return hmac.Equal(seal, sealOf(k, l)) }) {
			return true
		}
	}
	return false
}

const sealSize, mostSeals = 16, 2

func sealOf(key []byte, l *hraft.Log) []byte {
	h := hmac.New(sha256.New, key)
	h.Write(append(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, l.Index), l.Term), byte(l.Type)))
	h.Write(l.Data)
	return h.Sum(nil)[:sealSize]
}
