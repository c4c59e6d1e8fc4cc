package project

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/weir-run/weir/internal/command/usererr"
)

// Update describes the result of UpdateSDK.
type Update struct {
	Language string   `json:"language"`
	Folder   string   `json:"folder"`
	Changed  bool     `json:"changed"`
	Backup   string   `json:"backup,omitempty"`  // holds the previous copy, whole
	Removed  []string `json:"removed,omitempty"` // files and folders that only the backup has
	Python   *Update  `json:"python,omitempty"`  // of a second SDK in the project
}

// UpdateSDK replaces a project's copy of the SDK with the one in this binary, or creates it. It
// cannot tell a user's edits from an older release, so it keeps the previous copy as a backup.
func UpdateSDK(project string) (*Update, error) {
	s := findSource(os.Environ(), project, anyProgram)
	l := s.language
	if l == nil && s.err != nil && mentions(project, golang.manifest, goSDK) { // several programs, or a missing copy
		l = &golang
	}
	if l == nil {
		return nil, cmp.Or(s.err, usererr.WithHint(noSource(project, "weir sdk update"), "in a Python project, run weir sdk update --python"))
	}
	return update(l.name, filepath.Join(project, sdkFolder), l.copySDK)
}

// update replaces folder with one that create fills.
func update(language, folder string, create func(folder string) error) (*Update, error) {
	u := &Update{Language: language, Folder: folder}
	stat, err := os.Lstat(u.Folder)
	if err == nil && !stat.IsDir() {
		return nil, usererr.New(u.Folder+" is a link or a file, not a copy of the SDK", "move it away and run the command again")
	}
	if err := u.replace(create, err == nil); err != nil {
		return nil, fmt.Errorf("update %s: %w", u.Folder, err)
	}
	return u, nil
}

func (u *Update) replace(create func(folder string) error, exists bool) error {
	temp, err := os.MkdirTemp(filepath.Dir(u.Folder), ".weir-new-*")
	if err != nil {
		return err
	}
	defer os.RemoveAll(temp) // it never holds a user's files
	fresh := filepath.Join(temp, sdkFolder)
	if err := create(fresh); err != nil {
		return err
	}
	if u.Changed, err = differs(os.DirFS(fresh), os.DirFS(u.Folder)); err != nil || !u.Changed {
		return err
	}
	if !exists {
		return os.Rename(fresh, u.Folder)
	}
	if u.Removed, err = onlyIn(os.DirFS(u.Folder), os.DirFS(fresh)); err != nil {
		return err
	}
	for n := 1; ; n++ { // hidden, so that compilers, test runners and weir dev skip it
		u.Backup = filepath.Join(filepath.Dir(u.Folder), fmt.Sprintf(".%s-backup-%d", filepath.Base(u.Folder), n))
		if _, err := os.Lstat(u.Backup); err != nil {
			break
		}
	}
	if err := os.Rename(u.Folder, u.Backup); err != nil {
		return err
	}
	if err := os.Rename(fresh, u.Folder); err != nil {
		return errors.Join(err, os.Rename(u.Backup, u.Folder))
	}
	return nil
}

// differs reports whether a file of want is missing from got or has other contents there.
func differs(want, got fs.FS) (found bool, err error) {
	err = fs.WalkDir(want, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		wanted, err := fs.ReadFile(want, path)
		present, missing := fs.ReadFile(got, path)
		found = found || missing != nil || !bytes.Equal(wanted, present)
		return err
	})
	return found, err
}

// onlyIn lists the files and folders of a that b lacks.
func onlyIn(a, b fs.FS) (paths []string, err error) {
	err = fs.WalkDir(a, ".", func(path string, entry fs.DirEntry, err error) error {
		if _, missing := fs.Stat(b, path); err != nil || missing == nil {
			return err
		}
		if paths = append(paths, path); entry.IsDir() {
			return fs.SkipDir
		}
		return nil
	})
	return paths, err
}
