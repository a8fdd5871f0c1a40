package witnessstore_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/peer/witnessstore"
	"hacluster/internal/peer/witnessstore/storetest"
)

// checkThenWrite is a store that compares the version and writes in two separate steps.
type checkThenWrite struct{ witnessstore.Store }

func (s checkThenWrite) Swap(ctx context.Context, old witnessstore.Version, value []byte) (witnessstore.Version, error) {
	if _, current, _ := s.Read(ctx); current != old {
		return "", witnessstore.ErrConflict
	}
	time.Sleep(time.Millisecond)
	for {
		_, current, _ := s.Read(ctx)
		if version, err := s.Store.Swap(ctx, current, value); !errors.Is(err, witnessstore.ErrConflict) {
			return version, err
		}
	}
}

// recreating is a store that ignores the condition if the value does not exist.
type recreating struct{ witnessstore.Store }

func (s recreating) Swap(ctx context.Context, old witnessstore.Version, value []byte) (witnessstore.Version, error) {
	if _, _, err := s.Read(ctx); errors.Is(err, witnessstore.ErrNotFound) {
		old = ""
	}
	return s.Store.Swap(ctx, old, value)
}

func TestCheckAcceptsOnlySafeStores(t *testing.T) {
	type wrapper = func(witnessstore.Store) witnessstore.Store
	for name, c := range map[string]struct {
		fault        storetest.Fault
		wrap         wrapper
		remotePrefix string
		want         error
	}{
		"healthy":               {},
		"distant":               {fault: storetest.Fault{Delay: 300 * time.Millisecond}},
		"slow":                  {fault: storetest.Fault{Delay: time.Second}, want: witnessstore.ErrTooSlow},
		"hanging":               {fault: storetest.Fault{Hang: true}, want: context.DeadlineExceeded},
		"ignores the condition": {fault: storetest.Fault{IgnoreCondition: true}, want: witnessstore.ErrNotAtomic},
		"not shared":            {remotePrefix: "other", want: witnessstore.ErrNotShared},
		"not atomic": {want: witnessstore.ErrNotAtomic,
			wrap: func(s witnessstore.Store) witnessstore.Store { return checkThenWrite{s} }},
		"creates a deleted value": {want: witnessstore.ErrNotAtomic,
			wrap: func(s witnessstore.Store) witnessstore.Store { return recreating{s} }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var memory storetest.Memory
				memory.SetFault(storetest.AllClients, c.fault)
				member := func(name, prefix string) witnessstore.Member {
					return witnessstore.Member{Name: name, Open: func(key string) (witnessstore.Store, error) {
						if c.wrap != nil {
							return c.wrap(memory.Client(name, prefix+key)), nil
						}
						return memory.Client(name, prefix+key), nil
					}}
				}
				_, err := witnessstore.Check(t.Context(), member("a", ""), member("b", c.remotePrefix),
					func(_ context.Context, key string) error { memory.Delete(key); return nil })
				if left := memory.Values(); len(left) > 0 {
					t.Errorf("test records remain: %q", left)
				}
				if !errors.Is(err, c.want) {
					t.Errorf("got %v, want %v", err, c.want)
				}
			})
		})
	}
}
