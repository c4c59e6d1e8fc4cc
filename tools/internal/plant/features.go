package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

const (
	featureFile = "tools/internal/plant/features.txt"
	featureDir  = ".cache/planted-features"
	bugVariable = "PLANTED_BUG"
	testTags    = "grpcnotrace,confinement,e2e" // the last two only add tests
	osImport    = `plantedos "os"`
)

// bug is an entry of featureFile.
type bug struct{ name, pkg, test string }

// parseFeatures returns the bugs of a list, and its patches with each BUG replaced by a condition.
func parseFeatures(list string) (bugs []bug, patches string, _ error) {
	lines := strings.Split(list, "\n")
	for n, line := range lines {
		if strings.HasPrefix(line, "== ") {
			words := strings.Fields(line)
			if len(words) != 4 {
				return nil, "", fmt.Errorf("line %d: want == NAME PACKAGE TEST", n+1)
			}
			bugs, lines[n] = append(bugs, bug{words[1], words[2], words[3]}), ""
		} else if strings.HasPrefix(line, "+") && len(bugs) > 0 {
			lines[n] = strings.ReplaceAll(line, "BUG", fmt.Sprintf("(plantedos.Getenv(%q) == %q)", bugVariable, bugs[len(bugs)-1].name))
		}
	}
	return bugs, strings.Join(lines, "\n"), nil
}

// plantFeatures returns the bugs of featureFile and the files that they patch.
func plantFeatures() ([]bug, map[string]string, error) {
	list, err := os.ReadFile(featureFile)
	if err != nil {
		return nil, nil, err
	}
	bugs, patches, err := parseFeatures(string(list))
	if err != nil {
		return nil, nil, err
	}
	files, err := plant(patches, osImport, os.ReadFile)
	return bugs, files, err
}

// checkFeatures checks the named bugs, or all of them.
func checkFeatures(names []string) error {
	bugs, files, err := plantFeatures()
	if err != nil {
		return fmt.Errorf("%s: %w", featureFile, err)
	}
	for _, name := range names {
		if !slices.ContainsFunc(bugs, func(b bug) bool { return b.name == name }) {
			return fmt.Errorf("%s has no bug %q", featureFile, name)
		}
	}
	overlay, err := writeOverlay(featureDir, files)
	if err != nil {
		return err
	}
	binaries := map[string]string{} // by package
	var errs []error
	for _, b := range bugs {
		if len(names) > 0 && !slices.Contains(names, b.name) {
			continue
		}
		if binaries[b.pkg] == "" {
			if binaries[b.pkg], err = buildTests(overlay, b.pkg); err != nil {
				return err
			}
			defer os.Remove(binaries[b.pkg])
		}
		errs = append(errs, b.check(binaries[b.pkg]))
	}
	return errors.Join(errs...)
}

// buildTests returns the path of a package's test binary.
func buildTests(overlay, pkg string) (string, error) {
	binary, err := filepath.Abs(filepath.Join(featureDir, strings.ReplaceAll(filepath.Clean(pkg), "/", "-")+".test"))
	if err != nil {
		return "", err
	}
	output, err := exec.Command("go", "test", "-c", "-vet=off", "-tags", testTags, "-overlay", overlay, "-o", binary, pkg).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("build the tests of %s: %w\n%s", pkg, err, output)
	}
	return binary, nil
}

// check returns an error unless the bug's test passes without it and fails with it.
func (b bug) check(binary string) error {
	if output := b.runTest(binary, ""); !bytes.Contains(output, []byte("--- PASS: "+b.test+" ")) {
		return fmt.Errorf("%s: %s does not pass without the bug:\n%s", b.name, b.test, output)
	}
	if output := b.runTest(binary, b.name); !bytes.Contains(output, []byte("--- FAIL: "+b.test+" ")) {
		return fmt.Errorf("%s: %s does not catch the bug:\n%s", b.name, b.test, output)
	}
	fmt.Printf("%s: caught by %s\n", b.name, b.test)
	return nil
}

func (b bug) runTest(binary, active string) []byte {
	test := exec.Command(binary, "-test.v", "-test.timeout=5m", "-test.run=^"+b.test+"$")
	test.Dir, test.Env = b.pkg, append(os.Environ(), bugVariable+"="+active)
	output, err := test.CombinedOutput()
	return fmt.Appendln(output, err)
}
