package main

// mayUnprotect says whether a command can end a protection, and so has --unprotect. The cluster judges
// the calls of all commands; without the flag, a script could not pass.
func mayUnprotect(path string) bool {
	switch path {
	case "verify", "apply", "submit", "load", "start", "run", "edit", "adopt", "import", "rollback", "scale",
		"unload", "destroy":
		return true
	case "restart", "try-restart", "reload-or-restart": // an instance takes its template's newest text
		return true
	case "compose up", "compose down", "compose scale", "compose run", "secret set", "volume rm", "backup":
		return true
	}
	return false
}
