package api

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strings"

	"hacluster/internal/base/localsock"
)

// writeRoute returns the route for requests of type R. newRequest fills in the fields that come from the path.
func writeRoute[R Request](role localsock.Role, newRequest func(Names) R) route {
	method, pattern, _ := strings.Cut(newRequest(Names{}).Info().Endpoint, " ")
	serve := func(s *Server, r *http.Request) (Reply, error) {
		req := newRequest(Names{
			Group:    r.PathValue("group"),
			Resource: r.PathValue("resource"),
			Node:     r.PathValue("node"),
			User:     r.PathValue("user"),
			Token:    r.PathValue("token"),
		})
		if err := ReadRequest(r.Body, &req); err != nil {
			return Reply{}, err
		}
		return s.backend.Write(r.Context(), req)
	}
	e := withBody[R](jsonHandler(serve))
	e.handler = nil // The doc comment of R describes the endpoint.
	return route{method: method, path: pattern, role: role, endpoint: e}
}

// A validator is a request with constraints that can be checked without the cluster state.
type validator interface {
	validate() error
}

// ReadRequest decodes body into req and validates the result. It rejects unknown fields and trailing data.
func ReadRequest[R Request](body io.Reader, req *R) error {
	raw := json.RawMessage("{}")
	if err := readJSON(body, &raw); err != nil {
		return err
	}
	// The API requires exact field names, whereas encoding/json ignores their case.
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(raw, &fields); err != nil {
		return invalidJSONError(err)
	}
	for name := range fields {
		if !hasJSONField(reflect.TypeFor[R](), name) {
			return invalidJSONError(fmt.Errorf("json: unknown field %q", name))
		}
	}
	if err := readJSON(bytes.NewReader(raw), req); err != nil {
		return err
	}
	if v, ok := any(req).(validator); ok {
		return v.validate()
	}
	return nil
}

func hasJSONField(structType reflect.Type, name string) bool {
	for field := range structType.Fields() {
		tagName, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if tagName == name {
			return true
		}
	}
	return false
}

// readJSON decodes one JSON value into v. It returns an *Error for unknown fields, wrong types and trailing
// data. An empty body leaves v unchanged.
func readJSON(r io.Reader, v any) error {
	if r == nil {
		return nil
	}
	if err := decodeStrict(r, v); err != nil && !errors.Is(err, io.EOF) {
		return invalidJSONError(err)
	}
	return nil
}

func decodeStrict(r io.Reader, v any) error {
	d := json.NewDecoder(r)
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return err
	}
	if _, err := d.Token(); errors.Is(err, io.EOF) {
		return nil
	} else if err != nil {
		return err
	}
	return errors.New("unexpected data after the JSON value")
}

// invalidJSONError converts a decoding error into an *Error that names the offending field.
func invalidJSONError(err error) error {
	var (
		tooLarge *http.MaxBytesError
		kind     *json.UnmarshalTypeError
		syntax   *json.SyntaxError
	)
	const hint = "send a single JSON object with the fields that the API reference lists for this endpoint"
	switch {
	case errors.As(err, &tooLarge):
		return Errorf(CodeTooLarge, fmt.Sprintf("send at most %d bytes", tooLarge.Limit), "the request body is too large")
	case errors.As(err, &kind) && kind.Field != "":
		return Errorf(CodeInvalid, hint, "field %q cannot be a JSON %s", kind.Field, kind.Value)
	case errors.As(err, &kind):
		return Errorf(CodeInvalid, hint, "the request body cannot be a JSON %s", kind.Value)
	case errors.As(err, &syntax):
		return Errorf(CodeInvalid, hint, "the request body is not valid JSON: %s at byte %d", syntax.Error(), syntax.Offset)
	case errors.Is(err, io.ErrUnexpectedEOF):
		return Errorf(CodeInvalid, hint, "the request body contains incomplete JSON")
	}
	if name, ok := strings.CutPrefix(err.Error(), "json: unknown field "); ok {
		return Errorf(CodeInvalid, "remove the field, or correct its name", "unknown field %s in the request", name)
	}
	return Errorf(CodeInvalid, hint, "reading the request body: %v", err)
}
