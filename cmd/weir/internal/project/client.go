package project

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/sdk/client"
)

const clientFolder = "weir-client"

// UpdateClient is UpdateSDK for the npm package @weir/client, which any folder can have.
func UpdateClient(parent string) (*Update, error) {
	if _, err := os.Stat(parent); errors.Is(err, fs.ErrNotExist) {
		return nil, usererr.New(parent+" does not exist", "pass the folder of your web application: weir sdk client FOLDER")
	}
	return update("typescript", filepath.Join(parent, clientFolder), copyClient)
}

// copyClient omits the package's build tools, which npm would install for a linked folder.
func copyClient(folder string) error {
	if err := os.CopyFS(folder, client.Package); err != nil {
		return err
	}
	source, err := client.Package.ReadFile("package.json")
	if err != nil {
		return err
	}
	var manifest map[string]json.RawMessage
	if err := json.Unmarshal(source, &manifest); err != nil {
		return fmt.Errorf("package.json: %w", err)
	}
	delete(manifest, "devDependencies")
	delete(manifest, "scripts")
	source, err = json.MarshalIndent(manifest, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(folder, "package.json"), append(source, '\n'), 0o644)
}
