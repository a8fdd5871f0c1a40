package admin

import (
	"context"
	"errors"
	"strings"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/peer/transport"
	"hacluster/internal/peer/witnessstore"
)

// storeRPC makes a member read or write a test record in a witness store.
var storeRPC = transport.Method[storeRequest, storeResponse]{Name: "witness-store-test"}

// storeRPCMargin is the time that a member reserves for its response, so that the leader receives the member's own
// error instead of a timeout.
const storeRPCMargin = time.Second

type storeRequest struct {
	Location cluster.WitnessLocation `json:"location"`
	Key      string                  `json:"key"`
	Old      witnessstore.Version    `json:"old,omitempty"`
	Value    []byte                  `json:"value,omitempty"` // empty for a read
}

type storeResponse struct {
	Version  witnessstore.Version `json:"version,omitempty"`
	Value    []byte               `json:"value,omitempty"`
	Conflict bool                 `json:"conflict,omitempty"`
	NotFound bool                 `json:"not_found,omitempty"`
}

// StoreChecker tests a witness store from this node and another member. All fields are required.
type StoreChecker struct {
	Node  string
	Links *transport.Client
}

// RegisterHandlers registers the RPC handler for the store test of `hactl witness set`. During that test, the leader
// sends read and write requests to this member, which runs them against the witness store.
func (c *StoreChecker) RegisterHandlers(server *transport.Server) {
	transport.Handle(server, storeRPC, c.handleRequest)
}

// Check runs witnessstore.Check with this node and the other member.
func (c *StoreChecker) Check(ctx context.Context, other string, location cluster.WitnessLocation) (time.Duration, error) {
	remote := witnessstore.Member{Name: other, Open: func(key string) (witnessstore.Store, error) {
		return remoteStore{links: c.Links, node: other, location: location, key: key}, nil
	}}
	return witnessstore.Check(ctx, witnessstore.LocalMember(c.Node, location), remote,
		func(ctx context.Context, key string) error { return witnessstore.Delete(ctx, location, key) })
}

// handleRequest answers storeRPC. It is not for a witness, which could make this node send the content of any
// secret file to a URL.
func (c *StoreChecker) handleRequest(ctx context.Context, _ string, req storeRequest) (storeResponse, error) {
	if !strings.HasPrefix(req.Key, witnessstore.ScratchPrefix) {
		return storeResponse{}, errors.New("the key is not that of a test record")
	}
	store, err := witnessstore.Open(req.Location, req.Key)
	if err != nil {
		return storeResponse{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, witnessstore.RequestTimeout-storeRPCMargin)
	defer cancel()
	var response storeResponse
	if len(req.Value) == 0 {
		response.Value, response.Version, err = store.Read(ctx)
	} else {
		response.Version, err = store.Swap(ctx, req.Old, req.Value)
	}
	switch {
	case errors.Is(err, witnessstore.ErrConflict):
		return storeResponse{Conflict: true}, nil
	case errors.Is(err, witnessstore.ErrNotFound):
		return storeResponse{NotFound: true}, nil
	}
	return response, err
}

// remoteStore is a witnessstore.Store whose requests another member carries out.
type remoteStore struct {
	links    *transport.Client
	node     string
	location cluster.WitnessLocation
	key      string
}

func (s remoteStore) Read(ctx context.Context) ([]byte, witnessstore.Version, error) {
	response, err := s.call(ctx, "", nil)
	return response.Value, response.Version, err
}

func (s remoteStore) Swap(ctx context.Context, old witnessstore.Version, value []byte) (witnessstore.Version, error) {
	response, err := s.call(ctx, old, value)
	return response.Version, err
}

func (s remoteStore) call(ctx context.Context, old witnessstore.Version, value []byte) (storeResponse, error) {
	request := storeRequest{Location: s.location, Key: s.key, Old: old, Value: value}
	response, err := transport.Call(ctx, s.links, s.node, storeRPC, request, witnessstore.RequestTimeout)
	switch {
	case response.Conflict:
		return response, witnessstore.ErrConflict
	case response.NotFound:
		return response, witnessstore.ErrNotFound
	}
	return response, err
}
