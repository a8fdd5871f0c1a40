package cluster_test

import (
	"reflect"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// fill sets every field of v and gives every slice and map one element. If other is set, it uses different
// values.
func fill(t *testing.T, v reflect.Value, other bool) {
	t.Helper()
	n := 1
	if other {
		n = 2
	}
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(!other)
	case reflect.String:
		v.SetString(string(rune('a' + n)))
	case reflect.Int, reflect.Int64:
		v.SetInt(int64(n))
	case reflect.Uint16, reflect.Uint32, reflect.Uint64:
		v.SetUint(uint64(n))
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(t, v.Elem(), other)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(t, v.Index(0), other)
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		e := reflect.New(v.Type().Elem()).Elem()
		fill(t, e, other)
		v.SetMapIndex(reflect.ValueOf("k").Convert(v.Type().Key()), e)
	case reflect.Struct:
		if v.Type() == reflect.TypeFor[time.Time]() {
			v.Set(reflect.ValueOf(time.Unix(int64(n), 0)))
			return
		}
		if v.Type() == reflect.TypeFor[catalog.Message]() { // It is recursive, and has its own comparison.
			v.Set(reflect.ValueOf(catalog.Quote(string(rune('a' + n)))))
			return
		}
		for i := range v.NumField() {
			fill(t, v.Field(i), other)
		}
	default:
		t.Fatalf("no value for a %s", v.Type())
	}
}

// forEachMutation changes one part of v at a time, at every depth, and calls check after each change.
func forEachMutation(t *testing.T, root, v reflect.Value, path string, check func(path string)) {
	t.Helper()
	switch {
	case v.Type() == reflect.TypeFor[catalog.Message]():
	case v.Kind() == reflect.Struct && v.Type() != reflect.TypeFor[time.Time]():
		for i := range v.NumField() {
			forEachMutation(t, root, v.Field(i), path+"."+v.Type().Field(i).Name, check)
		}
		return
	case v.Kind() == reflect.Pointer:
		forEachMutation(t, root, v.Elem(), path, check)
	case v.Kind() == reflect.Slice:
		forEachMutation(t, root, v.Index(0), path+"[0]", check)
	case v.Kind() == reflect.Map:
		e := reflect.New(v.Type().Elem()).Elem()
		e.Set(v.MapIndex(reflect.ValueOf("k").Convert(v.Type().Key())))
		was := reflect.ValueOf(e.Interface())
		k := reflect.ValueOf("k").Convert(v.Type().Key())
		forEachMutation(t, root, e, path+"[k]", func(p string) { v.SetMapIndex(k, e); check(p) })
		v.SetMapIndex(k, was)
	}
	was := reflect.ValueOf(v.Interface())
	if v.Kind() == reflect.Pointer || v.Kind() == reflect.Slice || v.Kind() == reflect.Map {
		v.SetZero()
	} else {
		fill(t, v, true)
	}
	check(path)
	v.Set(was)
}

// This test fails if a new field is missing from Report.Equal.
func TestReportEqualComparesAllFields(t *testing.T) {
	var a, b cluster.Report
	fill(t, reflect.ValueOf(&a).Elem(), false)
	fill(t, reflect.ValueOf(&b).Elem(), false)
	if !a.Equal(b) || !b.Equal(a) {
		t.Fatal("equal reports differ")
	}
	places := 0
	v := reflect.ValueOf(&b).Elem()
	forEachMutation(t, v, v, "Report", func(path string) {
		places++
		if same := a.Equal(b); same || same != b.Equal(a) {
			t.Errorf("%s alone differs: the same %v", path, same)
		}
	})
	if places < 45 {
		t.Errorf("only %d places were tried", places)
	}
	if !a.Equal(b) {
		t.Error("the report was not put back")
	}
	t.Logf("%d places", places)
}
