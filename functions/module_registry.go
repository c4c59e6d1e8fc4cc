package functions

import "github.com/weir-run/weir/internal/base/ociref"

// ModuleRegistry says how the server connects to the OCI registry of a module. Its text may have
// references, which are resolved for each pull.
type ModuleRegistry struct {
	Username     string `json:"username,omitempty"`
	Password     string `json:"password,omitempty"`
	DockerConfig string `json:"dockerConfig,omitempty"` // replaces Username and Password
	CACert       string `json:"caCert,omitempty"`       // PEM, trusted in addition to the system's roots
	PlainHTTP    bool   `json:"plainHTTP,omitempty"`
}

func parseModuleRegistry(v value) *ModuleRegistry {
	if !v.present() {
		return nil
	}
	o := v.object()
	defer o.done()
	return &ModuleRegistry{
		Username:     o.field("username").doc("The user, as text or a reference. Default: anonymous.").secret(),
		Password:     o.field("password").doc("A reference to the password or access token.").secret(),
		DockerConfig: o.field("dockerConfig").doc("A reference to a Docker `config.json`, such as a Kubernetes `.dockerconfigjson`, instead of `username` and `password`.").secret(),
		CACert:       o.field("caCert").doc("A private CA, as PEM text or a reference to it.").secret(),
		PlainHTTP:    o.field("plainHTTP").doc("Connects without TLS.").flag(false),
	}
}

func (m *Module) checkRegistry(f *findings, path string) {
	if !ociref.Is(m.File) {
		if m.Registry != nil {
			f.add(path+".registry", "remove it, or set file to an oci:// reference", "module %s is not in a registry", m.File)
		}
		return
	}
	if _, err := ociref.Parse(m.File); err != nil {
		f.add(path+".file", "", "file: %v", err)
	}
	if m.Build != "" {
		f.add(path+".build", "remove it; weir push builds a module for a registry", "a module from a registry cannot have a build command")
	}
	switch r := m.Registry; {
	case r == nil:
	case literal(r.Password):
		f.add(path+".registry.password", useReference, "password must be a reference, because the job is stored and shown by the API")
	case literal(r.DockerConfig):
		f.add(path+".registry.dockerConfig", useReference, "dockerConfig must be a reference, because the job is stored and shown by the API")
	case r.DockerConfig != "" && r.Username+r.Password != "":
		f.add(path+".registry", "remove one of them", "registry has both dockerConfig and a username or password")
	case (r.Username == "") != (r.Password == ""):
		f.add(path+".registry", "set both, and check that no tool, such as Flux, has erased a ${...} reference", "registry has only one of username and password")
	}
}
