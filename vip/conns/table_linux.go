package conns

import "hacluster/vip/internal/nl"

// Table is the kernel's table of TCP connections in one network namespace. It is safe for concurrent use.
type Table struct{ ns nl.Namespace }

// NewTable returns the connection table of a namespace.
func NewTable(ns nl.Namespace) *Table { return &Table{ns} }
