// This file has the expressions by which a resource depends on others of its group, such as "db and (a or b)".
// Package internal/config parses them. It is pure, as package placement is.

package cluster

import (
	"cmp"
	"slices"
)

// Expr is a depends_on expression: a leaf (Name) or All / Any of its children, exactly one of the three.
type Expr struct {
	Name string `json:"name,omitempty"`
	All  []Expr `json:"all,omitempty"`
	Any  []Expr `json:"any,omitempty"`
}

// Satisfied reports whether the expression holds, given which resources are online. A nil expression always holds.
func (e *Expr) Satisfied(online func(name string) bool) bool {
	switch {
	case e == nil:
		return true
	case e.Name != "":
		return online(e.Name)
	case len(e.All) > 0:
		return !slices.ContainsFunc(e.All, func(part Expr) bool { return !part.Satisfied(online) })
	}
	return slices.ContainsFunc(e.Any, func(part Expr) bool { return part.Satisfied(online) })
}

// Mentions reports whether the expression names the resource.
func (e *Expr) Mentions(name string) bool {
	in := func(part Expr) bool { return part.Mentions(name) }
	return e != nil && (e.Name == name || slices.ContainsFunc(e.All, in) || slices.ContainsFunc(e.Any, in))
}

// Rename returns the expression with new names of resources.
func (e *Expr) Rename(names map[string]string) *Expr {
	if e == nil || len(names) == 0 {
		return e
	}
	out := Expr{Name: cmp.Or(names[e.Name], e.Name)}
	for i := range e.All {
		out.All = append(out.All, *e.All[i].Rename(names))
	}
	for i := range e.Any {
		out.Any = append(out.Any, *e.Any[i].Rename(names))
	}
	return &out
}
