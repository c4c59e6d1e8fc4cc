package subprocess

// Hasten removes the grace period before SIGKILL.
func (d *Driver) Hasten() { d.patience = 0 }
