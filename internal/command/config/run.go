package config

import "github.com/spf13/pflag"

// AnyLoopbackPort is a listen address that lets the system choose a free port.
const AnyLoopbackPort = "127.0.0.1:0"

// RunFlags returns the settings of weir run. It uses free ports, so it can run next to a server.
func RunFlags() *pflag.FlagSet {
	flags := configFlags(".weir", "error")
	flags.String("kafka", "", "bootstrap brokers of the default Kafka cluster (default: a temporary embedded broker)")
	flags.AddFlagSet(KafkaFlags())
	for _, name := range []string{"listen", "data-plane"} {
		flag := flags.Lookup(name)
		flag.DefValue = AnyLoopbackPort
		_ = flag.Value.Set(AnyLoopbackPort) // a string flag accepts any value
	}
	data := flags.Lookup("data")
	data.DefValue, data.Usage = "", "directory that keeps checkpoints for resuming (default: a temporary directory)"
	return flags
}
