package main

import (
	"errors"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
)

// A fileStore is a directory of uploads. It responds only when a change is on the disk, and a request may be repeated.
type fileStore string

func (dir fileStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("name")
	if !filepath.IsLocal(name) {
		http.Error(w, "invalid name", http.StatusBadRequest)
		return
	}
	if err := dir.change(filepath.Join(string(dir), name), r); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

func (dir fileStore) change(file string, r *http.Request) error {
	if r.Method == http.MethodDelete {
		if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	} else {
		f, err := os.Create(file)
		if err != nil {
			return err
		}
		_, err = io.Copy(f, r.Body)
		if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
			return err
		}
	}

	parent, err := os.Open(string(dir))
	if err != nil {
		return err
	}
	return errors.Join(parent.Sync(), parent.Close())
}
