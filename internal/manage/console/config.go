package console

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strconv"

	"hacluster/internal/base/localsock"
	"hacluster/internal/config"
	"hacluster/internal/manage/api"
)

// handleConfig returns the current and the previous configurations with their secrets masked.
func (c *Console) handleConfig(r *http.Request) (any, error) {
	f, err := c.cfg.Backend.Config(r.Context())
	f.Text, _ = config.HideSecrets(f.Text)
	f.Previous = slices.Clone(f.Previous) // The slice belongs to the backend.
	for i := range f.Previous {
		f.Previous[i].Text, _ = config.HideSecrets(f.Previous[i].Text)
	}
	return f, err
}

// applyDraft returns the handler for an api.ApplyRequest whose text was edited from the version in the path. The API
// would fill in the masked values from the current version. With those of its own version, an unedited text is exactly what
// `hactl config rollback` sends.
func (c *Console) applyDraft(apiServer http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		// Parsing a draft is expensive. Other callers go straight to the API, which limits their rate and refuses them.
		var body []byte
		if api.HasRole(r.Context(), localsock.Admin) {
			r.Body = http.MaxBytesReader(w, r.Body, api.MaxBody)
			var err error
			if body, err = c.revealDraft(r); err != nil {
				api.Respond(w, nil, err)
				return
			}
		}

		r = r.Clone(r.Context())
		r.URL.Path, r.URL.RawPath = "/v1/config", ""
		r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
		apiServer.ServeHTTP(w, r)
	}
}

// revealDraft returns the body of the request with the real values in place of the masked ones. The backend shows them only
// to administrators.
func (c *Console) revealDraft(r *http.Request) ([]byte, error) {
	var req api.ApplyRequest
	if err := api.ReadRequest(r.Body, &req); err != nil {
		return nil, err
	}
	current, err := c.cfg.Backend.Config(r.Context())
	if err != nil {
		return nil, err
	}

	versions := append([]api.Config{current}, current.Previous...)
	i := slices.IndexFunc(versions, func(f api.Config) bool { return strconv.FormatUint(f.Version, 10) == r.PathValue("version") })
	switch {
	case i == 0 && req.IfVersion == current.Version: // The leader has these values too, and gives its errors the lines of the editor.
	case i >= 0:
		req.Config = config.RevealSecrets(req.Config, versions[i].Text)
	case config.HasHiddenSecrets(req.Config):
		return nil, api.Errorf(api.CodeRefused, "type the masked values again, or discard your changes",
			"the text comes from a configuration version that is no longer in the history")
	}
	return json.Marshal(req)
}
