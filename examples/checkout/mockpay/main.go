// Mockpay serves the mock payment service at the address in module.yaml.
package main

import (
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"

	"github.com/weir-run/weir/examples/checkout/payments"
)

func main() {
	address := flag.String("listen", "127.0.0.1:8090", "address to listen on")
	flag.Parse()
	listener, err := net.Listen("tcp", *address)
	if err == nil {
		fmt.Println("payments at", listener.Addr())
		err = http.Serve(listener, payments.New(os.Getenv("WEIR_SECRET_PAYMENTS")))
	}
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}
