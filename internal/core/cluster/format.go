package cluster

import (
	"maps"
	"reflect"
	"slices"
	"strconv"
)

// A Format says which commands and fields of the replicated state a version of had knows. A node would silently ignore
// a field that it does not know, and its state would then differ permanently. So every field that was added after
// version 2.0 names its format in a struct tag:
//
//	AllowOlder bool `json:"allow_older,omitempty" format:"1"`
//
// A log entry or a snapshot has that format only if the field is set. See "Keep versions compatible" in CONTRIBUTING.md.
type Format int

// The formats, named after the versions that introduced them.
const (
	Format20 Format = 0
	Format21 Format = 1 // Version 2.2 has added nothing.
	Format23 Format = 2
	Format24 Format = 3

	// OldestPeerFormat is the format of the previous minor version, which is the oldest that may run beside this one.
	OldestPeerFormat = Format23
	// LatestFormat is the highest format that this version knows.
	LatestFormat = Format24
)

// IntroducedIn returns the minor version that added the format, such as "2.3".
func (f Format) IntroducedIn() string {
	return [LatestFormat + 1]string{Format20: "2.0", Format21: "2.1", Format23: "2.3", Format24: "2.4"}[f]
}

// Format returns the lowest format in which the proposal can be logged.
func (p Proposal) Format() Format { return requiredFormat(reflect.ValueOf(p)) }

// Format returns the lowest format in which the state can be stored.
func (s State) Format() Format { return requiredFormat(reflect.ValueOf(s)) }

// PersistentFormat returns the format that the configuration, the sign-outs and the records of undeclared data need. Unlike
// Format, it ignores the events and the operations in progress.
func (s State) PersistentFormat() Format {
	var data GroupState
	// order-free: only whether the field is set matters.
	for _, g := range s.Groups {
		data.DataOn = append(data.DataOn, g.DataOn...)
	}
	return State{Policy: s.Policy, SignOuts: s.SignOuts, Groups: map[string]GroupState{"": data}}.Format()
}

// requiredFormat returns the highest format of the fields that are set anywhere in a value.
func requiredFormat(v reflect.Value) (highest Format) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return requiredFormat(v.Elem())
	case reflect.Slice, reflect.Array, reflect.Map:
		for _, element := range v.Seq2() { // order-free: computes a maximum
			highest = max(highest, requiredFormat(element))
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			isEncoded := field.IsExported() || field.Anonymous
			if !isEncoded || isEmpty(value) {
				continue
			}
			tagged, _ := strconv.Atoi(field.Tag.Get("format")) // A field without the tag has Format20.
			highest = max(highest, Format(tagged), requiredFormat(value))
		}
	}
	return highest
}

func isEmpty(v reflect.Value) bool {
	if v.Kind() == reflect.Slice || v.Kind() == reflect.Map {
		return v.Len() == 0
	}
	return v.IsZero()
}

// ReadsFormat reports whether the sender of a report can read a format. The zero Report stands for a node that has sent
// none, which is assumed to have OldestPeerFormat.
func (r Report) ReadsFormat(format Format) bool {
	return format <= r.Format || r.Version == "" && format <= OldestPeerFormat
}

// FindOlderNode returns the first node, possibly the witness, that cannot read a format. It returns "" if the format may
// be used. reportOf returns the latest report of a node, or the zero Report.
func (s State) FindOlderNode(format Format, reportOf func(node string) Report) string {
	for _, node := range slices.Sorted(maps.Keys(s.Nodes)) {
		if !reportOf(node).ReadsFormat(format) {
			return node
		}
	}
	return ""
}
