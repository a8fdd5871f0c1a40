package api

import (
	"reflect"
	"strings"

	"hacluster/internal/core/catalog"
)

var messageType = reflect.TypeFor[catalog.Message]()

// WithTexts returns a copy of v in which every message that is reachable through exported fields has its Text filled
// in. The API applies it to each response, so that clients in other languages need no catalog. It never modifies v,
// which may share memory with the replicated state. v must not contain a cycle.
func WithTexts(v any) any {
	if v == nil {
		return nil
	}
	out := reflect.New(reflect.TypeOf(v)).Elem()
	out.Set(reflect.ValueOf(v))
	render(out)
	return out.Interface()
}

// render fills in the messages within v, which is settable. It replaces whatever v refers to with a copy first.
func render(v reflect.Value) {
	switch v.Kind() {
	case reflect.Struct:
		if v.Type() == messageType {
			v.Set(reflect.ValueOf(v.Interface().(catalog.Message).Rendered()))
			return
		}
		for i := range v.NumField() {
			if field := v.Field(i); field.CanSet() {
				render(field)
			}
		}
	case reflect.Interface:
		if !v.IsNil() {
			v.Set(renderedCopy(v.Elem()))
		}
	case reflect.Pointer:
		if !v.IsNil() {
			v.Set(renderedCopy(v.Elem()).Addr())
		}
	case reflect.Slice:
		if v.Len() == 0 || v.Type().Elem().Kind() == reflect.Uint8 {
			return
		}
		v.Set(reflect.AppendSlice(reflect.MakeSlice(v.Type(), 0, v.Len()), v))
		for i := range v.Len() {
			render(v.Index(i))
		}
	case reflect.Map:
		if v.Len() == 0 {
			return
		}
		out := reflect.MakeMapWithSize(v.Type(), v.Len())
		for entries := v.MapRange(); entries.Next(); {
			out.SetMapIndex(entries.Key(), renderedCopy(entries.Value()))
		}
		v.Set(out)
	}
}

func renderedCopy(v reflect.Value) reflect.Value {
	out := reflect.New(v.Type()).Elem()
	out.Set(v)
	render(out)
	return out
}

// HintFor returns the remedy of a message in the style of Error.Hint, which continues the words "what to do:".
func HintFor(m catalog.Message) string {
	remedy := strings.TrimSuffix(m.Remedy(nil, nil), ".")
	if remedy == "" {
		return ""
	}
	return strings.ToLower(remedy[:1]) + remedy[1:]
}

// DescribeOverride begins the sentence that offers --allow-older, given what users would lose by a move.
func DescribeOverride(why catalog.Message) string {
	if why.Contains(catalog.NodeHasUndeclaredData) || why.Contains(catalog.MirrorLeavesOut) {
		return "To accept that loss instead"
	}
	return "To accept the older files instead"
}
