package cli

// ResultOf returns a report's result of the type T, and first adds it if there is none. So the parts of
// a command can fill in one result together. For a nil report it returns a result that nobody reads.
func ResultOf[T Result](r *Report) *T {
	if r == nil {
		return new(T)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, result := range r.results {
		if found, ok := any(result).(*T); ok {
			return found
		}
	}
	added := new(T)
	r.results = append(r.results, any(added).(Result))
	return added
}
