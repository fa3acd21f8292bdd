// Package shelltest lets tests run the scripts that are meant for servers, with a real sh in a
// temporary directory. Of this computer's programs, the scripts find only tools for text and files.
package shelltest
