// Package admin creates and describes topics, and provides the Client with which the command line
// reads and writes records.
package admin
