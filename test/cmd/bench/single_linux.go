package main

import "context"

// singleServer is the control: one server has the address permanently, and no cluster software runs.
type singleServer struct{ hand }

func newSingleServer(bin string) System { return &singleServer{hand{station{bin: bin}}} }

func (s *singleServer) Fault(_ context.Context, scenario, owner string) error {
	return s.a.network(scenario, owner)
}

func (s *singleServer) Repair(_ context.Context, _, owner string) error {
	return s.a.repairNetwork(owner)
}
