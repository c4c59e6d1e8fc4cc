package functions

import (
	"net"
	"strings"
)

// RedisKind declares weir.v1/redis-streams.
var RedisKind = &ConnectorKind{
	Name: kindRedis, Role: IngressRole, Loads: true, read: (*parsing).redisIngress, check: checkRedis,
	Doc: "Reads [Redis streams](sources.md#redis-streams).",
	Uses: func(c Connector, d *Dependencies) {
		r := c.Ingress.Redis
		d.Add(UsesHost, r.Address)
		d.Add(UsesSecret, r.Username, r.Password)
		d.AddTLS(r.TLS)
	},
}

// RedisSource is the server of a Redis Streams ingress (kind weir.v1/redis-streams).
type RedisSource struct {
	Address  string `json:"address"`
	Database int    `json:"database,omitempty"`
	Username string `json:"username,omitempty"`
	Password string `json:"password,omitempty"`
	TLS      *TLS   `json:"tls,omitempty"`
	// ValueField names the field that holds the value; the other fields become headers. By default
	// the value is a JSON object of all fields.
	ValueField string `json:"valueField,omitempty"`
}

// redisIngress reads the spec of weir.v1/redis-streams. Each stream is a topic.
func (p *parsing) redisIngress(o *object) {
	in := Ingress{ID: o.id("name the ingress, such as orders")}
	path := o.path
	o.path = path + ".redis"
	in.Redis = &RedisSource{
		Address:    o.required("address", "write host:port").doc("The server's `host:port`.").text(""),
		Database:   o.field("database").doc("The database number. Default: 0.").integer(0),
		Username:   o.field("username").doc("The ACL user.").secret(),
		Password:   o.field("password").doc("A secret reference.").secret(),
		TLS:        p.tls(o.field("tls")),
		ValueField: o.field("valueField").doc("The field that holds the value. Default: a JSON object of all fields.").text(""),
	}
	o.path = path
	streams := o.required("streams", "list at least one, such as - {stream: orders, key: value.customer, targets: [shop/customer]}").
		doc("The streams to read.")
	streams.path = path + ".topics"
	for _, element := range streams.list() {
		entry := element.object()
		topic := p.routing(entry)
		topic.Topic = entry.required("stream", "set the Redis key of the stream").doc("The Redis key.").text("")
		entry.done()
		in.Topics = append(in.Topics, topic)
	}
	in.Start = p.start(o, earliest, latest)
	p.addIngress(o, in)
}

func checkRedis(f *findings, path string, c Connector) {
	in, r, at := c.Ingress, c.Ingress.Redis, path+".redis"
	if host, port, err := net.SplitHostPort(r.Address); err != nil || host == "" || port == "" || strings.ContainsAny(r.Address, "/@,") {
		f.add(joinPath(at, "address"), "write it as localhost:6379; password, database and tls are separate fields", "address is not host:port")
	}
	within(f, at+".database", int64(r.Database), 0, 1<<31-1)
	checkCredentials(f, at, r.Password, r.TLS)
	oneOf(f, path+".start.type", in.Start.Type, earliest, latest)
	if in.Bounded != nil {
		f.add(path+".bounded", "", "a Redis Streams ingress cannot be bounded")
	}
}
