//go:build !linux

package network

import (
	"context"
	"errors"
	"net/netip"
	"os/exec"

	"github.com/weir-run/weir/tools/internal/e2e/clock"
)

var errLinux = errors.New("hosts of their own for processes are made of namespaces, or of what /proc tells of sockets, which only Linux has")

// Host cannot be made here.
type Host struct {
	Address netip.Addr
	Clock   *clock.Clock
}

// Disk cannot be made here.
type Disk struct{}

// Proxy has no hosts here.
type Proxy struct{ *Faults }

func NewProxy(_, _ uint16) *Proxy               { return &Proxy{NewFaults()} }
func (p *Proxy) Host(netip.Addr) (*Host, error) { return nil, errLinux }
func (p *Proxy) Run(context.Context) error      { return errLinux }

func AsRoot(context.Context, ...string) error     { return errLinux }
func Isolated(context.Context, ...string) error   { return errLinux }
func (n *Network) Outside(netip.Addr) error       { return errLinux }
func (n *Network) Host(netip.Addr) (*Host, error) { return nil, errLinux }
func NewDisk(int64) (*Disk, error)                { return nil, errLinux }

func (h *Host) Close()                    {}
func (h *Host) Begin(*exec.Cmd) error     { return errLinux }
func (h *Host) Mount(*Disk, string) error { return errLinux }
func (d *Disk) Close() error              { return nil }
func (d *Disk) Fill() error               { return errLinux }
func (d *Disk) Free() error               { return errLinux }
func (d *Disk) Save(string) error         { return errLinux }
