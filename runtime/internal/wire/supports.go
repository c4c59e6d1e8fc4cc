package wire

import "slices"

// Supports reports whether the process of another endpoint has a named feature of this release. It
// returns false for a process that is not connected.
func (e *Endpoint) Supports(to, feature string) bool { return e.net.supports(to, feature) }

func (n *Network) supports(to, feature string) bool { return n.Lacks == nil || !n.Lacks(to, feature) }

func (h *Host) supports(to, feature string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	l := h.routes[to]
	return h.endpoints[to] != nil || l != nil && slices.Contains(l.peer.Features, feature)
}
