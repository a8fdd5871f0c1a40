package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/localsock"
)

// write defines how one verb is sent.
type write struct {
	method, path string // {group}, {node}, {resource} and {user} are replaced
	// fields are those of Write that the body has, by their names in JSON; any other is refused by its name. name:field is
	// one that has another name in the body.
	fields string
	check  func(*Write) error // optional
}

var writes = map[Verb]write{
	VerbApply:           {"POST", "/v1/config", "config file if_version dry_run", checkConfig},
	VerbMove:            {"POST", "/v1/groups/{group}/move", "to:node force dry_run drain_ns at pin_until", checkMove},
	VerbMoveCancel:      {"DELETE", "/v1/groups/{group}/move", "dry_run", nil},
	VerbGroupOnline:     {"POST", "/v1/groups/{group}/online", "force dry_run", nil},
	VerbGroupOffline:    {"POST", "/v1/groups/{group}/offline", "force dry_run", nil},
	VerbResourceOnline:  {"POST", "/v1/groups/{group}/resources/{resource}/online", "node dry_run", nil},
	VerbResourceOffline: {"POST", "/v1/groups/{group}/resources/{resource}/offline", "node dry_run", nil},
	VerbResourceFail:    {"POST", "/v1/groups/{group}/resources/{resource}/fail", "node dry_run", nil},
	VerbPause:           {"POST", "/v1/nodes/{node}/pause", "dry_run", nil},
	VerbDrain:           {"POST", "/v1/nodes/{node}/drain", "to force dry_run drain_ns", checkMove},
	VerbResume:          {"POST", "/v1/nodes/{node}/resume", "dry_run", nil},
	VerbRemove:          {"DELETE", "/v1/nodes/{node}", "force dry_run", nil},
	VerbFence:           {"POST", "/v1/nodes/{node}/fence", "action dry_run", checkFence},
	VerbBalancer:        {"POST", "/v1/nodes/{node}/balancer", "action dry_run", nil},
	VerbMaintenanceOn:   {"POST", "/v1/maintenance/on", "node group resource for_ns reason dry_run", checkMaintenance},
	VerbMaintenanceOff:  {"POST", "/v1/maintenance/off", "node group resource for_ns reason dry_run", checkMaintenance},
	VerbRolling:         {"POST", "/v1/rolling", "rolling dry_run", checkRolling},
	VerbTurn:            {"POST", "/v1/rolling/turn", "rolling dry_run", checkRolling},
	VerbRollingEnd:      {"DELETE", "/v1/rolling", "dry_run", nil},
	VerbKeys:            {"POST", "/v1/keys/rotate", "dry_run", nil},
	VerbUser:            {"POST", "/v1/users", "name:user role:user_role csr", checkUser},
	VerbUserRemove:      {"DELETE", "/v1/users/{user}", "dry_run", nil},
	VerbPassword:        {"POST", "/v1/users/{user}/password", "password", nil},
	VerbNotifyTest:      {"POST", "/v1/notify/test", "receiver", nil},
	VerbFenceCheck:      {"POST", "/v1/fence/check", "node", nil},
	VerbToken:           {"POST", "/v1/tokens", "role ttl_ns rejoin", checkToken},
}

// eachField visits the fields of the body, with their names there and in Write.
func (v write) eachField(visit func(name, field string)) {
	for f := range strings.FieldsSeq(v.fields) {
		name, field, renamed := strings.Cut(f, ":")
		if !renamed {
			field = name
		}
		visit(name, field)
	}
}

// body returns what is sent.
func (v write) body(w Write) (map[string]json.RawMessage, error) {
	var all map[string]json.RawMessage
	text, err := json.Marshal(w)
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	body := map[string]json.RawMessage{}
	v.eachField(func(name, field string) {
		if value, ok := all[field]; ok {
			body[name] = value
		}
	})
	return body, err
}

// parse reads a body strictly.
func (v write) parse(r io.Reader, w *Write) error {
	var body map[string]json.RawMessage
	if err := readJSON(r, &body); err != nil {
		return err
	}
	var errs []error
	v.eachField(func(name, field string) {
		if value, ok := body[name]; ok {
			err := decode(strings.NewReader(fmt.Sprintf("{%q:%s}", field, value)), w)
			if kind := (*json.UnmarshalTypeError)(nil); errors.As(err, &kind) {
				kind.Field = strings.Replace(kind.Field, field, name, 1)
			}
			errs = append(errs, err)
			delete(body, name)
		}
	})
	for name := range body {
		return jsonFault(fmt.Errorf("json: unknown field %q", name))
	}
	for _, err := range errs {
		if err != nil {
			return jsonFault(err)
		}
	}
	if v.check == nil {
		return nil
	}
	return v.check(w)
}

func checkConfig(w *Write) error {
	if strings.TrimSpace(w.Config) == "" {
		return Errorf(CodeInvalid, `put the text of cluster.toml into "config"`, "the configuration is empty")
	}
	return nil
}

func checkMove(w *Write) error {
	if err := checkTimes(w.At, w.Pin); err != nil {
		return err
	}
	return checkDrain(w.Drain)
}

func checkFence(w *Write) error {
	if !slices.Contains([]string{"", "reboot", "off", "on"}, w.Action) {
		return Errorf(CodeInvalid, "use reboot, off or on", "the action %q is unknown", w.Action)
	}
	return nil
}

func checkMaintenance(w *Write) error {
	switch {
	case w.Node != "" && w.Group != "" || w.Resource != "" && w.Group == "":
		return Errorf(CodeInvalid, "name a node, or a group, or a resource with its group",
			"a maintenance covers one of them")
	case w.For < 0 || w.For > maxAhead:
		return Errorf(CodeInvalid, "use a time up to 720h (30 days), or none: then it lasts until it is ended",
			"a maintenance cannot last %v", w.For)
	}
	return nil
}

func checkRolling(w *Write) error {
	if w.Rolling == nil || len(w.Rolling.Turns) == 0 {
		return Errorf(CodeInvalid, "use `hactl rolling run`", "a rolling run needs nodes")
	}
	return checkDrain(w.Rolling.Finish)
}

func checkUser(w *Write) error {
	if !slices.Contains(localsock.Roles, w.UserRole) {
		return Errorf(CodeInvalid, "use viewer, operator or admin", "role %q is unknown", w.UserRole)
	}
	return nil
}

func checkToken(w *Write) error {
	switch {
	case w.Role == "":
		w.Role = cluster.RoleMember
	case w.Role != cluster.RoleMember && w.Role != cluster.RoleWitness:
		return Errorf(CodeInvalid, "use member or witness", "role %q is unknown", w.Role)
	}
	if w.TTL < 0 || w.TTL > maxTTL {
		return Errorf(CodeInvalid, "use a time from 1s to 168h (one week)", "a token cannot live for %v", w.TTL)
	}
	return nil
}

// maxAhead is how far ahead an end of a maintenance, a move or the end of a pin may be planned.
const maxAhead = 30 * 24 * time.Hour

// checkTimes checks when a group is to move, and until when it is to stay there. Zero: not given.
func checkTimes(at, pin time.Time) error {
	for _, t := range []time.Time{at, pin} {
		if d := time.Until(t); !t.IsZero() && (d < -time.Minute || d > maxAhead) { // the clocks may differ a little
			return Errorf(CodeInvalid, "use a time within the next 30 days", "%s is past, or too far ahead",
				t.UTC().Format(time.RFC3339))
		}
	}
	if !pin.IsZero() && !pin.After(at) {
		return Errorf(CodeInvalid, "use a later time for --pin-until", "the group would be pinned until before its move")
	}
	return nil
}

// maxDrain bounds how long connections may continue on the old owner.
const maxDrain = 50 * time.Minute

func checkDrain(d time.Duration) error {
	if d < 0 || d > maxDrain {
		return Errorf(CodeInvalid, "use a time from 0 (not at all) to 50m", "connections cannot go on for %v", d)
	}
	return nil
}

// maxTTL bounds the lifetime of a join token.
const maxTTL = 7 * 24 * time.Hour

// handle answers one write.
func (v write) handle(s *Server, r *http.Request, verb Verb) (any, error) {
	w := Write{Verb: verb, Group: r.PathValue("group")}
	w.Node, w.Resource, w.User = r.PathValue("node"), r.PathValue("resource"), r.PathValue("user")
	if err := v.parse(r.Body, &w); err != nil {
		return nil, err
	}
	return s.backend.Write(r.Context(), w)
}

// readJSON reads one JSON value strictly: a field that v does not have, a value of the wrong type and anything after
// the value are refused. An empty body is {}.
func readJSON(r io.Reader, v any) error {
	if r == nil {
		return nil
	}
	if err := decode(r, v); err != nil && !errors.Is(err, io.EOF) {
		return jsonFault(err)
	}
	return nil
}

func decode(r io.Reader, v any) error {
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
	return errors.New("there is more after the JSON value")
}

// jsonFault turns a decoding error into a refusal that names the field.
func jsonFault(err error) error {
	var (
		tooLarge *http.MaxBytesError
		kind     *json.UnmarshalTypeError
		syntax   *json.SyntaxError
	)
	const hint = "send one JSON object; docs/cli.md, \"The API behind it\", says which fields it has"
	switch {
	case errors.As(err, &tooLarge):
		return Errorf(CodeTooLarge, fmt.Sprintf("send at most %d bytes", tooLarge.Limit), "the request body is too large")
	case errors.As(err, &kind) && kind.Field != "":
		return Errorf(CodeInvalid, hint, "field %q cannot be a JSON %s", kind.Field, kind.Value)
	case errors.As(err, &kind):
		return Errorf(CodeInvalid, hint, "the request body cannot be a JSON %s", kind.Value)
	case errors.As(err, &syntax):
		return Errorf(CodeInvalid, hint, "the request body is not JSON: %s at byte %d", syntax.Error(), syntax.Offset)
	case errors.Is(err, io.ErrUnexpectedEOF):
		return Errorf(CodeInvalid, hint, "the request body ends in the middle of the JSON")
	}
	if name, ok := strings.CutPrefix(err.Error(), "json: unknown field "); ok {
		return Errorf(CodeInvalid, "remove the field, or correct its name", "the request has the unknown field %s", name)
	}
	return Errorf(CodeInvalid, hint, "reading the request body: %v", err)
}
