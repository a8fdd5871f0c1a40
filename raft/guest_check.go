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
	errNeedless = errors.New("this node needs none of its entries") // an honest one may be late
)

// Member is the node that a witness asks.
type Member struct {
	Raft interface {
		CurrentTerm() uint64
		LastIndex() uint64
		AppliedIndex() uint64
		Leader() hraft.ServerAddress
	}
	Read  func(index uint64, l *hraft.Log) error
	Seals func() [][]byte // the secrets of the members
}

// Check returns what the library may see of a request: entries that members have written, from no leader, and without
// a word about what is committed. The library checks that the entry before them is this node's.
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
		*l = last // without what no seal covers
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

// replaceable reports whether the log may go on differently from an index. What it has there may be committed, although
// this node has not applied it, as after its start. Only an entry of a newer term shows that the cluster went on
// without it.
func (m Member) replaceable(index, term uint64) bool {
	var own hraft.Log
	end := m.Raft.LastIndex()
	return index > m.Raft.AppliedIndex() && (index > end || m.Read(end, &own) == nil && own.Term < term)
}

// Seal marks an entry as one that a member has written.
func Seal(keys [][]byte, l *hraft.Log) {
	l.Extensions = nil
	//safeguard:sealed-once
	for _, k := range keys { // also the former one: a member that was away has no other
		l.Extensions = append(l.Extensions, sealOf(k, l)...)
	}
}

// sealed reports whether one of the seals of an entry is by one of the keys.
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

const sealSize, mostSeals = 16, 2 // by the secret in use, and by the former one

func sealOf(key []byte, l *hraft.Log) []byte {
	h := hmac.New(sha256.New, key)
	h.Write(append(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, l.Index), l.Term), byte(l.Type)))
	h.Write(l.Data)
	return h.Sum(nil)[:sealSize]
}
