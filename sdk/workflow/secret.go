package workflow

import "fmt"

// checkSecrets refuses a turn that has read a secret, because a run stores the settings that it reads.
func (m *Machine) checkSecrets() error {
	for i := range m.cursor.settings {
		if name := m.cursor.settings[i].Name; m.Config.Secrets[string(name)] != "" {
			return fmt.Errorf("a workflow cannot read the secret %q, because the run would store it; read it in a function that the workflow calls", name)
		}
	}
	return nil
}
