package unit

// PodRole is the part that a service has in a pod.
type PodRole struct {
	IsPod bool
	Name  string // of the pod or container that it is
	In    string // the pod that its container joins: a name, or a .pod file; empty: none
}

// PodRole reads the command of a service. f is the file as systemd gets it.
func (f *File) PodRole(n Name) PodRole {
	l := listenerOf(f, n, &Options{})
	if l.infra {
		return PodRole{IsPod: true, Name: l.name}
	}
	if pod, err := n.Expand(l.pod); err == nil {
		return PodRole{Name: l.name, In: pod}
	}
	return PodRole{Name: l.name, In: l.pod}
}
