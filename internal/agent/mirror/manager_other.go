//go:build !linux

package mirror

import (
	"context"
	"net"

	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
	"hacluster/resources"
)

// Manager mirrors nothing, because Check refuses every directory on this operating system.
type Manager struct{}

func NewManager(context.Context, Config) *Manager { return &Manager{} }

func (*Manager) Configure(config.Cluster, func(string, config.Resource) resources.Spec) {}
func (*Manager) Reports() map[string]cluster.DirectoryReport                            { return nil }
func (*Manager) Sync(*cluster.State, []reconcile.MirrorTask)                            {}
func (*Manager) AddToReport(*cluster.Report)                                            {}
func (*Manager) Accept(_ string, conn net.Conn)                                         { conn.Close() }
func (*Manager) Wait()                                                                  {}

// Check handles CheckRPC.
func Check(context.Context, string, CheckRequest) (CheckResult, error) {
	return CheckResult{Problem: catalog.New(catalog.MirrorNeedsLinux)}, nil
}
