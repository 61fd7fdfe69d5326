// Usage: sqlite FILE STATEMENT [ARGUMENT...]
// Runs one statement, and binds its arguments by position. Prints each row, and then the number of changed rows.
#include <sqlite3.h>
#include <stdio.h>

static int fail(sqlite3 *db) {
	fputs(sqlite3_errmsg(db), stderr);
	return 1;
}

int main(int argc, char **argv) {
	sqlite3 *db;
	sqlite3_stmt *statement;
	if (sqlite3_open(argv[1], &db) || sqlite3_prepare_v2(db, argv[2], -1, &statement, NULL)) return fail(db);
	for (int i = 3; i < argc; i++) {
		if (sqlite3_bind_text(statement, i - 2, argv[i], -1, SQLITE_STATIC)) return fail(db);
	}
	while (sqlite3_step(statement) == SQLITE_ROW) {
		for (int i = 0; i < sqlite3_column_count(statement); i++) printf("%s ", sqlite3_column_text(statement, i));
		puts("");
	}
	if (sqlite3_finalize(statement)) return fail(db);
	printf("%d", sqlite3_changes(db));
	return sqlite3_close(db);
}
