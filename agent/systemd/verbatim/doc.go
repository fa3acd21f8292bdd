// Package verbatim brings a command to a transient unit byte for byte.
//
// Three things change or refuse arguments on that way. D-Bus carries only UTF-8. systemd expands
// variables. And systemd 252 escapes characters such as ; and $ in the unit's file, and keeps the
// backslashes when a reload makes it read that file.
//
// So a command that has any but the plainest characters travels encoded, as the arguments of
// clusterd, which decodes it and becomes that command. Only clusterd may use this package.
package verbatim
