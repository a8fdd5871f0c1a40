package cluster

import (
	"cmp"
	"slices"
)

// Dependency is a depends_on expression over the resources of a group, such as "db and (a or b)". Exactly one of the
// fields is set. Package config parses the text.
type Dependency struct {
	Name string       `json:"name,omitempty"`
	All  []Dependency `json:"all,omitempty"`
	Any  []Dependency `json:"any,omitempty"`
}

// IsSatisfied reports whether the expression holds, given which resources are online. A nil expression always holds.
func (e *Dependency) IsSatisfied(online func(name string) bool) bool {
	switch {
	case e == nil:
		return true
	case e.Name != "":
		return online(e.Name)
	case len(e.All) > 0:
		return !slices.ContainsFunc(e.All, func(part Dependency) bool { return !part.IsSatisfied(online) })
	}
	return slices.ContainsFunc(e.Any, func(part Dependency) bool { return part.IsSatisfied(online) })
}

// Mentions reports whether the expression names the resource.
func (e *Dependency) Mentions(name string) bool {
	in := func(part Dependency) bool { return part.Mentions(name) }
	return e != nil && (e.Name == name || slices.ContainsFunc(e.All, in) || slices.ContainsFunc(e.Any, in))
}

// Rename returns the expression with its resources renamed. names maps old names to new ones.
func (e *Dependency) Rename(names map[string]string) *Dependency {
	if e == nil || len(names) == 0 {
		return e
	}
	out := Dependency{Name: cmp.Or(names[e.Name], e.Name)}
	for i := range e.All {
		out.All = append(out.All, *e.All[i].Rename(names))
	}
	for i := range e.Any {
		out.Any = append(out.Any, *e.Any[i].Rename(names))
	}
	return &out
}
