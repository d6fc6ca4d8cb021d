// Prints the public names of the TypeScript SDK that is installed in the working directory.
import { createRequire } from "node:module";

const ts = createRequire(new URL("../../client/js/", import.meta.url))("typescript");
const modules = ["index", "generated", "codec"];
const fileOf = (module) => `node_modules/wmall/dist/${module}.d.ts`;
const program = ts.createProgram(modules.map(fileOf), { module: ts.ModuleKind.NodeNext, noLib: true, types: [] });
const checker = program.getTypeChecker();
const isPublic = ({ valueDeclaration }) =>
  valueDeclaration &&
  !ts.isPrivateIdentifier(valueDeclaration.name) &&
  !(ts.getCombinedModifierFlags(valueDeclaration) & ts.ModifierFlags.NonPublicAccessibilityModifier);

for (const module of modules) {
  for (const symbol of checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(fileOf(module))))) {
    const name = `typescript ${module} ${symbol.name}`;
    console.log(name);
    for (const type of [checker.getDeclaredTypeOfSymbol(symbol), checker.getTypeOfSymbol(symbol)]) {
      for (const member of type.getProperties().filter(isPublic)) console.log(`${name}.${member.name}`);
    }
  }
}
