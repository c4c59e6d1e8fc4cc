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

// AllSupport reports whether every connected process has a named feature of this release.
func (e *Endpoint) AllSupport(feature string) bool { return e.net.allSupport(feature) }

func (n *Network) allSupport(feature string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for name := range n.endpoints {
		if !n.supports(name, feature) {
			return false
		}
	}
	return true
}

func (h *Host) allSupport(feature string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, l := range h.routes {
		if !slices.Contains(l.peer.Features, feature) {
			return false
		}
	}
	return true
}
