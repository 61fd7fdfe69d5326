package main

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorumlock/quorumlock/internal/masterlist"
)

func (f *masterFlags) readPassword() (string, error) {
	if f.passwordFile == "" {
		return "", nil
	}
	text, err := f.readText("--password-file", f.passwordFile)
	if err != nil {
		return "", err
	}
	password := strings.TrimRight(text, "\r\n")
	if password == "" {
		return "", fmt.Errorf("--password-file %s contains no password", f.passwordFile)
	}
	return password, nil
}

// readTLS loads the certificates named by the TLS flags. It returns nil if none of them is set.
func (f *masterFlags) readTLS() (*tls.Config, error) {
	if f.ca == "" && f.cert == "" {
		return nil, nil
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if f.ca != "" {
		text, err := f.readText("--tls-ca", f.ca)
		if err != nil {
			return nil, err
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM([]byte(text)) {
			return nil, fmt.Errorf("--tls-ca %s contains no PEM certificate", f.ca)
		}
	}
	if f.cert != "" {
		cert, err1 := f.readText("--tls-cert", f.cert)
		key, err2 := f.readText("--tls-key", f.key)
		if err := cmp.Or(err1, err2); err != nil {
			return nil, err
		}
		pair, err := tls.X509KeyPair([]byte(cert), []byte(key))
		if err != nil {
			return nil, fmt.Errorf("--tls-cert %s and --tls-key %s: %w", f.cert, f.key, err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

func warnOfPassword(cmd *cobra.Command, flag string, values []string, instead string) {
	if slices.ContainsFunc(values, hasPassword) {
		text := fmt.Sprintf("warning: every user of this machine can read a password in %s; use %s", flag, instead)
		printMessage(cmd.ErrOrStderr(), text)
	}
}

// hasPassword reports whether a URL in the flag's value contains a password, even one that a later
// parameter overrides.
func hasPassword(flag string) bool {
	var l masterList
	l.add("", flag, masterlist.ParseLine) // an invalid list yields no URLs
	return slices.ContainsFunc(l.urls, func(text string) bool {
		u, _ := url.Parse(text)
		password, _ := u.User.Password()
		return password != "" || cmp.Or(u.Query()["password"]...) != ""
	})
}
