"""Serves a folder on loopback for ci/test-install, and prints its port.

Under /cut/ it serves the same files, but closes the connection in the middle of an archive.
"""

import os
import sys
from http.server import SimpleHTTPRequestHandler
from socketserver import TCPServer


class Handler(SimpleHTTPRequestHandler):
    def translate_path(self, path):
        return super().translate_path(path.removeprefix("/cut"))

    def copyfile(self, source, outputfile):
        content = source.read()
        if self.path.startswith("/cut/") and self.path.endswith(".tar.gz"):
            content = content[: len(content) // 2]
        outputfile.write(content)

    def log_message(self, *_):
        pass


os.chdir(sys.argv[1])
server = TCPServer(("127.0.0.1", 0), Handler)
print(server.server_address[1], flush=True)
server.serve_forever()
