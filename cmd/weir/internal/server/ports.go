package server

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/internal/command/usererr"
)

// portFailure explains a failure to listen on address, and names the flag that changes it.
func portFailure(err error, address, flag string) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, deploy.ErrPortInUse), errors.Is(err, syscall.EADDRINUSE):
		_, port, splitErr := net.SplitHostPort(address)
		if splitErr != nil {
			port = address
		}
		return usererr.New(fmt.Sprintf("port %s is in use: another process listens on %s", port, address),
			"stop it, or choose another address with "+flag+" host:port or "+config.Variable(strings.TrimPrefix(flag, "--"))+" (port 0 picks a free port)")
	case errors.Is(err, deploy.ErrNotLoopback):
		return usererr.New(fmt.Sprintf("%s %s is not a loopback address, and authentication is off", flag, address),
			"use 127.0.0.1, set --admin-token-file, or accept the risk with --insecure-listen")
	}
	return err
}

// requireLoopback returns deploy.ErrNotLoopback for any other address, unless insecure is set.
func requireLoopback(address string, insecure bool) error {
	loopback, err := deploy.IsLoopback(address)
	if err == nil && !loopback && !insecure {
		err = deploy.ErrNotLoopback
	}
	return err
}
