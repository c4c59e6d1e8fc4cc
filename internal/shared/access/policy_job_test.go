package access

import (
	"testing"

	f "github.com/weir-run/weir/functions"
)

func TestCheckJob(t *testing.T) {
	policy := Policy{
		Broker: {"a.test:9092"}, Host: {"a.test:443", "*.a.test:80"}, File: {"/a"},
		ReadTopic: {"a-*"}, WriteTopic: {"a-*"}, Group: {"a-*"}, Secret: {"env:a*", "file:a/*"},
	}
	// Each job uses one resource that belongs to the owner.
	jobs := func(owner string) map[string]f.Job {
		host, path, secret := owner+".test", "/"+owner+"/x", "${env:"+owner+"}"
		in := func(in f.Ingress) f.Job { return f.Job{Ingresses: []f.Ingress{in}} }
		remote := func(url string) f.Job { return f.Job{Modules: []f.Module{{Endpoints: []f.Endpoint{{URL: url}}}}} }
		return map[string]f.Job{
			"broker":       in(f.Ingress{Cluster: f.Cluster{Address: "a.test:9092, " + host + ":9092"}}),
			"keystore":     in(f.Ingress{Cluster: f.Cluster{TLS: &f.TLS{Cert: path}}}),
			"password":     in(f.Ingress{Cluster: f.Cluster{SASL: &f.SASL{Password: secret}}}),
			"token file":   in(f.Ingress{Cluster: f.Cluster{SASL: &f.SASL{TokenEndpoint: "file:" + path}}}),
			"token path":   in(f.Ingress{Cluster: f.Cluster{SASL: &f.SASL{TokenEndpoint: "file:/a/x%7D$%7Benv:" + owner}}}),
			"TLS socket":   remote("https+unix://" + path + ".sock/f"),
			"topic":        in(f.Ingress{Topics: []f.IngressTopic{{Topic: owner + "-in"}}}),
			"pattern":      in(f.Ingress{Topics: []f.IngressTopic{{Pattern: "a-x|" + owner + "-.*"}}}),
			"file":         in(f.Ingress{File: &f.FileSource{Path: path}}),
			"redis":        in(f.Ingress{Redis: &f.RedisSource{Address: host + ":443"}}),
			"registry":     in(f.Ingress{Registry: &f.Registry{URL: "https://" + host}}),
			"remote":       remote("http://{function.name}." + host),
			"socket":       remote("http+unix://" + path + ".sock/f"),
			"egress":       {Egresses: []f.Egress{{Topics: []string{owner + "-out"}}}},
			"any topic":    {Egresses: []f.Egress{{AnyTopic: owner != "a"}}},
			"dead letter":  {Modules: []f.Module{{DeadLetter: owner + "-dead"}}, Egresses: []f.Egress{{}}},
			"service":      {Services: []f.Service{{URL: "https://a.test@" + host}}},
			"header":       {Services: []f.Service{{Headers: map[string]string{"X-Key": secret}}}},
			"setting":      {Secrets: map[string]string{"key": secret}},
			"webhook":      {Webhooks: []f.Webhook{{Secret: secret}}},
			"group":        in(f.Ingress{Group: owner + "-group"}),
			"prefix":       {KafkaPrefix: owner + "-"},
			"relative key": {Modules: []f.Module{{Endpoints: []f.Endpoint{{TLS: &f.TLS{Key: owner + "/key.pem"}}}}}},
		}
	}
	for owner, want := range map[string]error{"a": nil, "b": ErrForbidden} {
		for name, job := range jobs(owner) {
			t.Run(owner+"/"+name, func(t *testing.T) {
				wantErr(t, policy.CheckJob(&job, Environment{SecretsDir: "/"}), want)
			})
		}
	}
}

func TestJAASLineCannotHideATokenEndpoint(t *testing.T) {
	for _, c := range []struct {
		mechanism, line string
		want            error
	}{
		{"OAUTHBEARER", `${env:a}`, nil},
		{"PLAIN", `PlainLoginModule required username="a" password="${env:a}";`, nil},
		{"OAUTHBEARER", `OAuthBearerLoginModule required oauth.token.endpoint.uri="https://b.test" clientId="a" clientSecret="${env:a}";`, ErrForbidden},
		{"OAUTHBEARER", `${env:a} oauth.token.endpoint.uri="https://b.test" ${env:a}`, ErrForbidden},
	} {
		job := f.Job{Egresses: []f.Egress{{Cluster: f.Cluster{SASL: &f.SASL{Mechanism: c.mechanism, JAAS: c.line}}}}}
		wantErr(t, Policy{Secret: {"env:a"}}.CheckJob(&job, Environment{}), c.want)
	}
}
