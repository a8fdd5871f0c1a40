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
func (d *Dependency) IsSatisfied(online func(name string) bool) bool {
	switch {
	case d == nil:
		return true
	case d.Name != "":
		return online(d.Name)
	case len(d.All) > 0:
		return !slices.ContainsFunc(d.All, func(part Dependency) bool { return !part.IsSatisfied(online) })
	}
	return slices.ContainsFunc(d.Any, func(part Dependency) bool { return part.IsSatisfied(online) })
}

// Mentions reports whether the expression names the resource.
func (d *Dependency) Mentions(name string) bool {
	in := func(part Dependency) bool { return part.Mentions(name) }
	return d != nil && (d.Name == name || slices.ContainsFunc(d.All, in) || slices.ContainsFunc(d.Any, in))
}

// Rename returns the expression with its resources renamed. names maps old names to new ones.
func (d *Dependency) Rename(names map[string]string) *Dependency {
	if d == nil || len(names) == 0 {
		return d
	}
	out := Dependency{Name: cmp.Or(names[d.Name], d.Name)}
	for i := range d.All {
		out.All = append(out.All, *d.All[i].Rename(names))
	}
	for i := range d.Any {
		out.Any = append(out.Any, *d.Any[i].Rename(names))
	}
	return &out
}
