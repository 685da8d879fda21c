import { send } from "../../api/client";
import type { UserInfo } from "../../api/objects";
import { Action } from "../../components/dialog";
import { Input } from "../../components/fields";
import type { Values } from "../../components/form";
import { Page } from "../../components/layout";
import { PagedTable } from "../../components/PagedTable";
import { Empty } from "../../components/status";
import { Badge, Link } from "../../components/values";
import { ConnectionLosses } from "../ConnectionLosses";
import { TagFields, tagsOf } from "./TagFields";

export function Users() {
  return (
    <Page title="Users" actions={<EditUser />}>
      <PagedTable
        path="/api/users"
        params={{}}
        noun="user"
        rowKey={(it) => it.name}
        columns={[
          { label: "Name", sort: "name", cell: (it) => <Link to={["users", it.name]} /> },
          { label: "Tags", cell: (it) => <Tags tags={it.tags} /> },
          { label: "Password", minor: true, cell: (it) => (it.has_password ? "set" : "none") },
        ]}
        empty={<Empty icon="user" title="No users" />}
      />
    </Page>
  );
}

export function Tags({ tags }: { tags: string[] }) {
  return (
    <span class="badges">
      {tags.map((tag) => (
        <Badge key={tag} tone={tag === "administrator" ? "info" : undefined}>
          {tag}
        </Badge>
      ))}
    </span>
  );
}

export function EditUser({ user }: { user?: UserInfo }) {
  const run = async (values: Values) => {
    const name = user?.name ?? values.text("name");
    const body = {
      tags: tagsOf(values, user?.tags),
      password: values.exact("password") || undefined,
    };
    await send("put", "/api/users/{name}", { name }, { body, only: user ? "present" : "absent" });
    return { notice: "The user was saved.", page: ["users", name] };
  };
  const label = user ? "Edit" : "Add user";
  return (
    <Action
      label={label}
      submit="Save"
      title={user ? `Edit ${user.name}` : label}
      run={run}
      primary
    >
      {!user && <Input name="name" label="Name" required />}
      <Input
        name="password"
        label="Password"
        type="password"
        autocomplete="new-password"
        hint={
          user
            ? "Leave it empty to keep it. A new password closes the user's connections."
            : "An empty password creates a user who can log in only with a client certificate."
        }
      />
      {user && <ConnectionLosses of={{ user: user.name }} />}
      <TagFields tags={user?.tags} />
    </Action>
  );
}
